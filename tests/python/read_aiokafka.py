"""Prints the offset and the key of each record that aiokafka delivers from partition 0.

Usage: read_aiokafka.py BOOTSTRAP TOPIC read_committed|read_uncommitted LAST_OFFSET
"""

import asyncio
import sys

from aiokafka import AIOKafkaConsumer, TopicPartition


async def read(bootstrap, topic, isolation_level, last_offset):
    consumer = AIOKafkaConsumer(
        bootstrap_servers=bootstrap,
        isolation_level=isolation_level,
        auto_offset_reset="earliest",
    )
    async with consumer:
        consumer.assign([TopicPartition(topic, 0)])
        async for record in consumer:
            print(record.offset, record.key.decode())
            if record.offset >= int(last_offset):
                return


if __name__ == "__main__":
    asyncio.run(asyncio.wait_for(read(*sys.argv[1:]), timeout=60))
