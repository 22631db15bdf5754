"""Runs `ray start --block` once no other node is starting.

  in_turn.py LOCK-FILE COMMAND…

A raylet aborts if its agent has not started within 15 seconds, and no option changes that. On a busy machine, nodes
that start together need longer.
"""

import fcntl
import subprocess
import sys

with open(sys.argv[1], "w") as lock:
    fcntl.flock(lock, fcntl.LOCK_EX)
    node = subprocess.Popen(sys.argv[2:], stdout=subprocess.PIPE, text=True)
    for line in node.stdout or ():
        print(line, end="", flush=True)
        if "Ray runtime started" in line:
            fcntl.flock(lock, fcntl.LOCK_UN)
sys.exit(node.wait())
