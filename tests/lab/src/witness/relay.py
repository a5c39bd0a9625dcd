"""relay.py DIRECTORY PORT TARGET: forwards a TCP port to another one on this host, with a delay.

The file "delay" has the round-trip time in milliseconds. The file "requests" gets a line for each
HTTP request. Not every kernel has netem. A file "target.ADDRESS" has another port for that client.
"""

import asyncio
import sys
from pathlib import Path

DIRECTORY = Path(sys.argv[1])


def round_trip() -> float:
    return int((DIRECTORY / "delay").read_text()) / 1000


async def copy(source: asyncio.StreamReader, target: asyncio.StreamWriter, earliest: float) -> None:
    loop = asyncio.get_running_loop()
    due = 0.0
    try:
        while data := await source.read(65536):
            if data.startswith((b"GET ", b"PUT ")):
                with (DIRECTORY / "requests").open("ab") as requests:
                    requests.write(data[:3] + b"\n")
            due = max(due + 1e-6, max(earliest, loop.time()) + round_trip() / 2)
            loop.call_at(due, target.write, data)
    except OSError:
        pass
    loop.call_at(due + 1e-6, target.close)


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    # The handshake of TCP takes one round trip.
    connected = asyncio.get_running_loop().time() + round_trip()
    diverted = DIRECTORY / f"target.{writer.get_extra_info('peername')[0]}"
    target = int(diverted.read_text() if diverted.exists() else sys.argv[3])
    try:
        replies, requests = await asyncio.open_connection("127.0.0.1", target)
    except OSError:
        writer.close()
        return
    await asyncio.gather(copy(reader, requests, connected), copy(replies, writer, 0))


async def main() -> None:
    server = await asyncio.start_server(serve, "0.0.0.0", int(sys.argv[2]))
    await server.serve_forever()


asyncio.run(main())
