"""A worker's calls about itself and its group: "Register" in docs/reference/protocol.md."""

import math
from collections.abc import Callable
from contextlib import suppress

from weir._api import Servers, backoff, is_permanent, is_retryable, new_header
from weir._config import Config, check_count, identify
from weir._errors import WeirError
from weir._incarnation import GENERATION_SHIFT, PROTOCOL
from weir._lease import CLOCK_CLASS, now
from weir._log import log
from weir._pace import Pace
from weir.v1 import groups_pb2 as groups
from weir.v1 import session_pb2 as pb

# For how long these rejections are retried. A new cluster serves requests before it has raised its feature level, and
# the name of a crashed predecessor is free after at most the longest lease.
PATIENCE = {"FEATURE_LEVEL": 15.0, "NODE_LIVE": 60.0}
WARN_EVERY = 10.0
GOODBYE_SECONDS = 2.0


class Membership:
    """Registers the incarnations of one worker, and ends them."""

    def __init__(self, config: Config, servers: Servers, boot_id: str) -> None:
        self.node, labels = identify(config)
        self._config = config
        self._servers = servers
        self._generation = 0  # of the latest registration
        self._removed = False
        self._request = pb.RegisterRequest(
            group=config.group, node=self.node, protocol=PROTOCOL, clock_class=CLOCK_CLASS, boot_id=boot_id,
            lease_ms=round(config.lease * 1000), address=config.address, labels=labels, resizable=config.resizable,
            weight=config.weight, warm_up_ms=round(config.warm_up_timeout * 1000) if config.warm_up else 0,
            failsafe_ms=round(config.failsafe.limit * 1000) if config.failsafe else 0,
            barriers=pb.BARRIER_SUPPORT_ACTS if config.on_barrier else pb.BARRIER_SUPPORT_ARRIVES,
            checkpoints=pb.BARRIER_SUPPORT_ACTS if config.on_checkpoint else pb.BARRIER_SUPPORT_ARRIVES,
            checkpoint_every_ms=round((config.checkpoint_every or 0) * 1000),
        )

    def observe_generation(self, generation: int) -> None:
        self._request.highest_generation = max(self._request.highest_generation, generation)

    def register(
        self, stop_requested: Callable[[], bool], sleep: Callable[[float], None], pace: Pace | None,
    ) -> pb.RegisterResponse | None:
        """Returns a new incarnation, or None if the worker is stopped first. It raises if retrying cannot help."""
        self._request.header.CopyFrom(new_header())
        rejected_since: dict[str, float] = {}
        warned_at = -math.inf
        failures = 0
        while not stop_requested():
            try:
                return self._join()
            except WeirError as error:
                self._tolerate(error, rejected_since)
                if now() - warned_at >= WARN_EVERY:
                    warned_at = now()
                    log.warning("%s cannot register; retrying: %s", self.node, error)
            failures += 1
            crowded = pace.register_in(failures) if pace else 0.0
            sleep(max(backoff(failures, 0.2, 0.5), crowded))
        return None

    def _tolerate(self, error: WeirError, rejected_since: dict[str, float]) -> None:
        if is_retryable(error):
            return
        self._request.header.CopyFrom(new_header())  # the old id would get the same rejection
        if "holder_silent" in error.facts:  # a crashed predecessor, whose expiry elections can postpone
            rejected_since.clear()
        # A worker that has joined once waits for a rejected certificate to be renewed.
        elif not (self._generation and error.reason.startswith("TLS_")):
            since = rejected_since.setdefault(error.reason, now())
            if now() - since >= PATIENCE.get(error.reason, 0.0 if is_permanent(error) else math.inf):
                raise error

    def _join(self) -> pb.RegisterResponse:
        """Creates a missing group at the first registration. Later, it was removed on purpose, or lost in a restore.

        Only the registration's generation tells those two apart, so it has to come first.
        """
        exists = self._ensure_group(create=not self._generation)
        registered = self._servers.call("NodeSession/Register", self._request, pb.RegisterResponse)
        if (self._config.on_checkpoint or self._config.checkpoint_every) and not registered.checkpoints:
            # A server of release 0.7.0 ignores the request.
            raise ValueError("FEATURE_LEVEL: the worker uses checkpoints, and the servers have none; upgrade the "
                             "servers, and run weir cluster upgrade")
        generation = registered.incarnation >> GENERATION_SHIFT
        joined_before = self._generation != 0
        if exists:
            self._removed = False
        elif generation == self._generation:  # there was no restore, so a user has removed the group
            self._removed = True
        elif joined_before and not self._removed:  # a restore has lost it
            self._ensure_group(create=True)
        self._generation = generation
        self._request.cluster = registered.cluster
        self.observe_generation(generation)
        return registered

    def _ensure_group(self, create: bool) -> bool:
        """Reports whether the group exists, and compares its count."""
        request = groups.GetGroupRequest(name=self._config.group, settings_only=True)
        try:
            group = self._servers.call("Groups/GetGroup", request, groups.GetGroupResponse).group
        except WeirError as error:
            if error.reason != "UNKNOWN_GROUP":
                raise
            if not create or not self._config.count:
                log.warning("group %s does not exist; waiting for weir group create", self._config.group)
                return False
            self._create_group()
            return self._ensure_group(create=False)  # another worker may have won the race, with another count
        if group.status != groups.GROUP_STATUS_REMOVING:
            self._check_count(request, group.count)
            return True
        if create and self._config.count:
            raise WeirError("GROUP_REMOVING", "the group is created again when its removal has finished")
        return False

    def _check_count(self, request: groups.GetGroupRequest, actual: int) -> None:
        """Tells the servers of a mismatch, which would otherwise show only in this worker's log."""
        try:
            check_count(self._config, actual)
        except WeirError:
            metadata = (("weir-expected-count", str(self._config.count)),)
            with suppress(WeirError):
                self._servers.call("Groups/GetGroup", request, groups.GetGroupResponse, metadata)
            raise

    def _create_group(self) -> None:
        request = groups.CreateGroupRequest(header=new_header(), name=self._config.group, count=self._config.count)
        try:
            self._servers.call("Groups/CreateGroup", request, groups.CreateGroupResponse)
        except WeirError as error:
            if error.reason != "GROUP_EXISTS":
                raise

    def goodbye(self, registered: pb.RegisterResponse) -> bool:
        """Ends an incarnation whose handlers have all returned, and reports whether the cluster knows that."""
        request = pb.GoodbyeRequest(header=new_header(), node=self.node, incarnation=registered.incarnation)
        try:
            self._servers.insist("NodeSession/Goodbye", request, pb.GoodbyeResponse, GOODBYE_SECONDS)
        except WeirError as error:
            if error.reason not in ("STALE_INCARNATION", "NODE_EXPIRED"):
                log.warning("%s cannot say goodbye, so its shards move when its lease expires: %s", self.node, error)
                return False
        return True
