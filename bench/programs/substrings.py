"""counting the substrings of a genome"""

import collections
import random

random.seed(1)
genome = "".join(random.choices("ACGT", k=400_000))
reverse = genome.translate(str.maketrans("ACGT", "TGCA"))[::-1]
for length in (4, 9):
    counts: collections.Counter[str] = collections.Counter()
    for strand in (genome, reverse):
        counts.update(strand[at : at + length] for at in range(len(strand) - length + 1))
    print(counts.most_common(3))
