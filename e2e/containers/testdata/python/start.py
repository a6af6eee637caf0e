"""Starts an image, prints its address and stops it when standard input closes. Arguments: IMAGE [kraft]"""

import sys

from testcontainers.community.kafka import KafkaContainer

container = KafkaContainer(sys.argv[1])
if sys.argv[2:] == ["kraft"]:
    container.with_kraft()
with container:
    print(container.get_bootstrap_server(), flush=True)
    sys.stdin.read()
