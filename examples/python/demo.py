"""Creates a pre-split changefeed, races operators on it, or removes it."""

import argparse
import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from weir.v1.dispatchers_pb2 import PHASE_RUNNING, Dispatcher
from weir.v1.tables_pb2 import TableSpec
from weir_client import CALL_SECONDS, Client, WeirError, connect


def wait(client: Client, name: str, done: Callable[[], bool]) -> None:
    """Polls a condition, and exits with the changefeed's health if it does not come true."""
    deadline = time.monotonic() + CALL_SECONDS
    while not done():
        if time.monotonic() > deadline:
            changefeed = client.get(name)
            sys.exit(f"timed out: {changefeed.health if changefeed else 'the changefeed is gone'}")
        time.sleep(0.1)


def running(client: Client, name: str) -> list[Dispatcher]:
    """Waits until all dispatchers run, and returns those that replicate rows."""
    wait(client, name, lambda: all(d.phase == PHASE_RUNNING for d in client.dispatchers(name)))
    return [d for d in client.dispatchers(name, page_size=2) if d.table]


def race(client: Client, dispatcher: Dispatcher, nodes: list[str]) -> list[str]:
    """Sends a move to each other node at once. At most one is admitted."""

    def move(node: str) -> str:
        try:
            client.move(dispatcher, node)
        except WeirError as error:
            return error.reason
        return "ADMITTED"

    with ThreadPoolExecutor() as pool:
        return sorted(pool.map(move, [node for node in nodes if node != dispatcher.node]))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    create = commands.add_parser("create")
    for argument in ("name", "source", "sink", "table"):
        create.add_argument(argument)
    create.add_argument("spans", type=int)
    moves = commands.add_parser("race")
    moves.add_argument("name")
    moves.add_argument("nodes", nargs="+")
    commands.add_parser("remove").add_argument("name")
    return parser.parse_args()


def main() -> None:
    args = parse_arguments()
    tls = [Path(os.environ[v]) for v in ("WEIR_TLS_CA", "WEIR_TLS_CERT", "WEIR_TLS_KEY") if v in os.environ]
    if "WEIR_SERVERS" not in os.environ or len(tls) not in (0, 3):
        sys.exit("set WEIR_SERVERS, and all or none of WEIR_TLS_CA, WEIR_TLS_CERT and WEIR_TLS_KEY")
    client = Client([connect(address, tls) for address in os.environ["WEIR_SERVERS"].split(",")])
    if args.command == "create":
        client.create(args.name, args.source, args.sink, [TableSpec(name=args.table, split_count=args.spans)])
        print(f"created with {len(running(client, args.name))} spans")
    elif args.command == "race":
        for dispatcher in running(client, args.name):
            print(f"dispatcher {dispatcher.id}:", *race(client, dispatcher, args.nodes))
    else:
        client.remove(args.name)
        wait(client, args.name, lambda: client.get(args.name) is None)
        print("removed")


if __name__ == "__main__":
    try:
        main()
    except WeirError as failure:
        sys.exit(str(failure))
