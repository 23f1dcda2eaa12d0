"""Runs a command with its output in a file, and prints its time and peak memory as JSON.

    measure.py OUTPUT COMMAND...
"""

import json
import resource
import subprocess
import sys
import time

with open(sys.argv[1], "wb") as output:
    start = time.monotonic()
    subprocess.run(sys.argv[2:], stdout=output, check=True)
    seconds = time.monotonic() - start
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
cpu_seconds = usage.ru_utime + usage.ru_stime
peak_bytes = usage.ru_maxrss * 1024
print(json.dumps({"seconds": seconds, "cpuSeconds": cpu_seconds, "peakBytes": peak_bytes}))
