"""Appends and consumes in one event loop."""

import asyncio

from cairnlog.aio import AsyncStore


async def main() -> None:
    async with await AsyncStore.open("data", preset="jobs", flush_mode="sync") as store:
        await asyncio.gather(*(store.send("orders", b"%d pears" % n) for n in range(3)))

        async with await store.consumer("billing", "orders", timeout=1) as worker:
            async for job in worker:
                with job:
                    print(job.message.text())


asyncio.run(main())

# Output:
# 0 pears
# 1 pears
# 2 pears
