"""Finds the costly work that an event needs, from the cheap conditions of the postings."""
