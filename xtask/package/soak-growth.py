"""Judges the samples of `soak-trial`. Arguments: the minutes of the warm-up, and of the whole run.

Each input line has a minute, a host, and one number for each of RESOURCES. The median of the last ten minutes is compared with the warm-up.
"""

import statistics
import sys

# Each with its value in the warm-up, and the growth that is still accepted.
# Memory has peaks while an incident is saved, which would hide a leak. Descriptors and files depend on the host's role at that moment.
RESOURCES = [
    # It varies by about 300 kB with the host's role and the events in the page's history.
    ("allocated, kB", statistics.median_low, 512),
    # Each of glibc's arenas keeps the pages of its busiest moment, and locked memory cannot be trimmed. That adds 2 to 4 MB in an hour.
    ("resident, kB", statistics.median_low, 5120),
    ("descriptors", max, 0),
    ("files", max, 2),
    ("files, kB", max, 256),
]

warm_up, minutes = map(int, sys.argv[1:])
samples = [[int(word) for word in line.split()] for line in sys.stdin]
has_grown = False
print(f"{'':24}{'warm-up':>10}{'end':>10}{'most':>10}")
for host in sorted({sample[1] for sample in samples}):
    for column, (name, typical, margin) in enumerate(RESOURCES, start=2):
        values = [(sample[0], sample[column]) for sample in samples if sample[1] == host]
        before = typical([values[0][1]] + [value for minute, value in values if minute < warm_up])
        after = statistics.median_low(value for minute, value in values if minute >= minutes - 10)
        verdict = "  GROWN" if after > before + margin else ""
        has_grown |= bool(verdict)
        print(f"{f'host {host}: {name}':24}{before:10}{after:10}{max(value for _, value in values):10}{verdict}")
sys.exit(1 if has_grown or not samples else 0)
