"""Judges the samples of `soak-trial`. Arguments: the minutes of the warm-up, and of the whole run.

Each input line has a minute, a host, and one number for each of RESOURCES. A sample depends on the host's role at that moment.
So the median of the last ten minutes is compared with the largest sample of the warm-up.
"""

import statistics
import sys

# Each with the growth that is still accepted: an allocator keeps the size of its busiest moment, and incidents differ in size.
RESOURCES = [("memory, kB", 512), ("descriptors", 0), ("files", 2), ("files, kB", 256)]

warm_up, minutes = map(int, sys.argv[1:])
samples = [[int(word) for word in line.split()] for line in sys.stdin]
has_grown = False
print(f"{'':20}{'warm-up: most':>15}{'end: median':>15}{'whole run: most':>17}")
for host in sorted({sample[1] for sample in samples}):
    for column, (name, margin) in enumerate(RESOURCES, start=2):
        values = [(sample[0], sample[column]) for sample in samples if sample[1] == host]
        before = max([values[0][1]] + [value for minute, value in values if minute < warm_up])
        after = statistics.median_low(value for minute, value in values if minute >= minutes - 10)
        verdict = "  GROWN" if after > before + margin else ""
        has_grown |= bool(verdict)
        print(f"{f'host {host}: {name}':20}{before:15}{after:15}{max(value for _, value in values):17}{verdict}")
sys.exit(1 if has_grown or not samples else 0)
