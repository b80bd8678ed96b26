"""One object for each value of ``events.format``, with its framing, reference decoder, scanners and bodies."""
