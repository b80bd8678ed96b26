"""The input of a matching task, and the rows that tasks return to the driver."""
