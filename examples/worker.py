"""Shares a lock or an election with the SDK over gRPC. docs/guides/other-languages.md has the commands."""
import sys, threading, time, uuid
from contextlib import closing, contextmanager, suppress

import grpc, psycopg2
from etcd import lease_pb2, lease_pb2_grpc
from quorate.v1 import coordination_pb2, coordination_pb2_grpc

TTL = 10  # seconds
MARGIN = 1
channel = grpc.insecure_channel("ipv4:127.0.0.1:2379")  # list all members, separated by commas
leases = lease_pb2_grpc.LeaseStub(channel)
coordination = coordination_pb2_grpc.CoordinationStub(channel)


class LockLost(Exception):
    pass


class Lease:
    def __init__(self):
        sent = time.monotonic()
        granted = leases.LeaseGrant(lease_pb2.LeaseGrantRequest(TTL=TTL), timeout=TTL)
        self.id, self.deadline = granted.ID, sent + granted.TTL - MARGIN
        self.ended = threading.Event()
        threading.Thread(target=self.keep_alive, daemon=True).start()

    def keep_alive(self):
        request, pause = lease_pb2.LeaseKeepAliveRequest(ID=self.id), TTL / 3
        while not self.ended.wait(pause):
            sent, pause = time.monotonic(), 0.5
            with suppress(grpc.RpcError):
                for renewed in leases.LeaseKeepAlive(iter([request]), timeout=TTL / 3):
                    # A TTL of 0 moves the deadline into the past.
                    self.deadline, pause = sent + renewed.TTL - MARGIN, TTL / 3

    def check(self):
        if time.monotonic() >= self.deadline:
            raise LockLost("the lease may have expired")

    def close(self):
        self.ended.set()
        with suppress(grpc.RpcError):  # the lease then expires
            leases.LeaseRevoke(lease_pb2.LeaseRevokeRequest(ID=self.id), timeout=2)


@contextmanager
def hold(name, value=b""):
    with closing(Lease()) as lease:
        request = coordination_pb2.GrantAcquireRequest(
            attempt=uuid.uuid4().hex, names=[name.encode()], lease=lease.id, value=value, metadata=b"worker.py")
        token = 0
        while not token:
            try:  # a retry with the same attempt ID keeps its place in the queue
                token = coordination.Acquire(request, timeout=TTL).token
            except grpc.RpcError as error:
                if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
                    raise
                time.sleep(0.5)
            lease.check()
        try:
            yield lease, token
        finally:
            with suppress(grpc.RpcError):
                coordination.Release(coordination_pb2.GrantReleaseRequest(attempt=request.attempt), timeout=2)


name, fence = sys.argv[1:]
database = psycopg2.connect("postgres://postgres@127.0.0.1:5432/postgres")
with hold(name, value=b"worker-1:8080") as (lease, token):
    with database, database.cursor() as sql:  # commits, or rolls back after an exception
        try:
            sql.execute("SELECT quorate_claim(%s, %s, %s)", [fence, token, TTL * 1000])
        except psycopg2.Error as error:
            if error.pgcode == "QF001":
                raise LockLost("a newer holder has claimed the fence") from error
            raise
        sql.execute("SELECT balance FROM accounts WHERE id = 1")
        sql.execute("UPDATE accounts SET balance = %s WHERE id = 1", [sql.fetchone()[0] - 10])
        lease.check()
    print("committed with token", token)
