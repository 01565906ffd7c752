/** The main entry point of `@quorate/client`. */
export type { Admin, AdminClient } from './admin/admin.js';
export type { Access, Auth, Permission, Roles, Users } from './admin/auth.js';
export type {
  ClusterEvent,
  CollectedMember,
  Diagnosis,
  LeaseRenewal,
  MemberReport,
  PeerReport,
  Timings,
} from './admin/diagnosis.js';
export type { Alarm, Alarms, Backup, HistoryHash, Maintenance, MemberStatus } from './admin/maintenance.js';
export type { Member, Members } from './admin/members.js';
export type { AdminCallOptions, AdminRpc, RpcService, UnaryRpc } from './admin/rpc.js';
export type { ResponseHeader } from './admin/values.js';
export type { AdminOptions, ConnectOptions, WithPasswordFile } from './api/connect-options.js';
export { Client, type ClientStats } from './client.js';
export type {
  Entry,
  EntryBatch,
  EntryEvent,
  EntryExpected,
  EntryList,
  EntryReport,
  EntrySwapResult,
  InvalidEntry,
  KeyCodec,
  KeysOnly,
  Keyspace,
  KeyspaceOptions,
  Reporting,
  ReportingBatch,
  ScannedEntry,
} from './api/keyspace.js';
export type {
  Expected,
  Kv,
  LeaseOptions,
  ListOptions,
  ReadOptions,
  ScanOptions,
  SwapResult,
  UpdateResult,
} from './api/kv.js';
export type { Lease, LeaseGrantOptions, Leases } from './api/lease.js';
export { isLive } from './api/liveness.js';
export { isReady } from './api/readiness.js';
export type { SchemaIssue, SchemaResult, StandardSchema } from './api/standard-schema.js';
export type { Status } from './api/status.js';
export type { ConnectionTrace, DialReason, ReuseReason } from './core/connection-trace.js';
export type { RequestTrace, WatchTrace, WorkTrace } from './api/tracing.js';
export type { Codec } from './api/typed-values.js';
export {
  add,
  type AddOptions,
  append,
  type AppendOptions,
  cmp,
  type Comparison,
  type Condition,
  del,
  fence,
  get,
  type GetOptions,
  type LeaseLike,
  type Op,
  type Property,
  put,
  type PutOptions,
  type RangeComparison,
  type Ownership,
  type Results,
  type Txn,
  type TxnResult,
} from './api/txn.js';
export type { Watch, WatchBatch, WatchOptions } from './api/watch.js';
export { type ProgressOptions, reportProgress } from './api/progress.js';
export { whenHeld } from './api/when-held.js';
export type { Credentials, FileCredentials } from './calls/credentials.js';
export { callError } from './calls/call-faults.js';
export type { PlainOptions } from './core/plain-options.js';
export type { CallOptions, ClientState } from './calls/caller.js';
export type { HistoryChange } from './calls/history.js';
export type { CronJob, CronRun } from './recipes/cron/run.js';
export type { RunState } from '#common/recipes/schedule-records.js';
export type { Schedule } from './recipes/cron/schedule.js';
export type { PastRun, ScheduleInfo, Schedules } from './recipes/cron/schedules.js';
export type { CronOptions, IntervalCronOptions } from './recipes/cron/spec.js';
export { connect, createAdmin, type InProcessServer } from './connect.js';
export { createClient, type CreateClientOptions } from './create-client.js';
export type { ErrorCode } from './core/error-code.js';
export type { AcquireOptions } from './recipes/locks/acquire.js';
export type { Barrier, EnterOptions, Presence } from './recipes/barriers/barrier.js';
export type {
  CampaignOptions,
  Election,
  Leader,
  LeadOptions,
  Observation,
} from './recipes/elections/election.js';
export type { Term } from './recipes/elections/term.js';
export type { Grant, GrantState } from './recipes/locks/grant.js';
export type {
  CallbackEvent,
  CallbackTrace,
  ContextWrapper,
  WorkerEvent,
} from './recipes/supervision/callback-trace.js';
export type { GrantEvent, GrantKind, GrantTrace } from './recipes/locks/grant-trace.js';
export type { Config, ConfigChange, ConfigOptions } from './recipes/data/config.js';
export type { Counter } from './recipes/data/counter.js';
export type { Ids, IdsOptions } from './recipes/data/ids.js';
export type { Latch } from './recipes/barriers/latch.js';
export type { LiveView } from './recipes/data/live-view.js';
export type { Mirror, MirrorChange, MirrorOptions } from './recipes/data/mirror.js';
export type { OnceFunction, OnceOptions } from './recipes/data/once.js';
export type { RateDecision, RateLimiter, RateLimiterOptions } from './recipes/data/rate-limiter.js';
export type { Transaction, TransactOptions } from './recipes/data/transact.js';
export type { ExpiryOptions } from './recipes/locks/expiring/expiry-options.js';
export type { ExtendLockOptions, ReleaseLockOptions } from './recipes/locks/expiring/expiring-locks.js';
export type { Mutex, MutexOptions } from './recipes/locks/mutex.js';
export type { LockCallback, RunOptions, TryRunResult } from './recipes/locks/run-under.js';
export type { RwLock } from './recipes/locks/rw-lock.js';
export type { PermitOptions, Semaphore } from './recipes/locks/semaphore.js';
export type { LockInfo, LockQueryOptions, LockSnapshot } from './recipes/locks/web-lock-query.js';
export type { LockMode, LockRequestOptions, WebLock } from './recipes/locks/web-lock-request.js';
export type { WebLocks } from './recipes/locks/web-locks.js';
export { leaseId, type LeaseId, revision, type Revision } from './core/ids.js';
export type { LeaseState } from './core/lease-deadline.js';
export type { Outcome } from './core/outcome.js';
export { isLockLost } from './core/lock-loss.js';
export { type ErrorFacts, isQuorateError, QuorateError } from './core/quorate-error.js';
export { RetryAfterError } from './core/retry-after.js';
export type { Clock, Timer } from './lib/clock.js';
export type { Logger } from './lib/logger.js';
export type { Random } from './lib/random.js';
export { GrpcTransport } from './transport/grpc-transport.js';
export type { TlsOptions } from './transport/tls-credentials.js';
export type { InProcessMember } from './transport/memory-transport.js';
export type {
  CallStatus,
  Connection,
  Metadata,
  StatusName,
  Stream,
  StreamHandler,
  Transport,
  UnaryDone,
  UnaryOptions,
} from './transport/transport.js';
export type { Bytes } from './wire/bytes.js';
export type { KeyRange } from './wire/key-range.js';
export type { KeyValue } from './wire/key-value.js';
export type { CompactResult, DeleteResult, PutResult, RangeResult } from './wire/kv-responses.js';
export type { Sort, SortTarget } from './wire/kv-requests.js';
export type { LeaseInfo } from './wire/lease-wire.js';
export type { Consistency, RequestKind } from './wire/request.js';
export type { RequestOperation } from './wire/request-subject.js';
export type { AddResult, AppendResult } from './wire/txn-wire.js';
export type { DeleteCause, WatchEvent } from './wire/watch-wire.js';
export type { Assignment } from './recipes/workers/assignment.js';
export type {
  Feed,
  FeedBatch,
  FeedClaim,
  FeedConsumeOptions,
  FeedLock,
  FeedOptions,
  FeedSink,
} from './recipes/feed/feed.js';
export { type GrpcModule, registerResolver } from './recipes/registry/grpc-resolver.js';
export type { Partition, Partitions, PartitionsOptions } from './recipes/sets/partitions.js';
export type {
  DeadLetter,
  JobOptions,
  ProcessOptions,
  Queue,
  QueueOptions,
  QueueScheduleOptions,
  QueueStatsOptions,
} from './recipes/queue/queue.js';
export type { QueueSchedule } from './recipes/queue/queue-schedules.js';
export type { IntervalTiming, RuleTiming, Timing } from './recipes/cron/timing.js';
export type { QueueStats } from './recipes/queue/queue-jobs.js';
export type { Job } from './recipes/queue/job.js';
export type { InstanceState } from '#common/recipes/registry.js';
export type { RegisterOptions, Registration } from './recipes/registry/registration.js';
export type { Instance, InstanceList, Registry } from './recipes/registry/registry.js';
export type { WorkerOptions } from './recipes/workers/worker.js';
export type { DisconnectOptions } from './core/disconnect-options.js';
export type { OutageOptions } from './core/outage-options.js';
export { extendLock, releaseLock } from './expiring-lock-calls.js';
export { workSet } from './work-set.js';
export type { ItemStatus } from './recipes/sets/item-status.js';
export type { WorkItem, WorkSet, WorkSetOptions, WorkSetRunOptions } from './recipes/sets/work-set.js';
