"""The commands of the command line, one module each. A command function's docstring is its ``--help`` text.

Commands import heavy dependencies with ``lazy``, which keeps ``tocsin --help`` fast.
"""
