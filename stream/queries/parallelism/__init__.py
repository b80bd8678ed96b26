"""Keeps the cores busy during a backlog of events, and says why they are idle.

After each micro-batch:

1. `load` sums up its sizes and times.
2. `splitter` decides whether the next one may be split. Its constants protect the brokers, the disks and the heap.
3. `piece_size` finds the size that is fastest, if any gains enough. Its constants model the time of a pass.
4. `idle_advice` names the cause if most cores stay idle all the same.
"""
