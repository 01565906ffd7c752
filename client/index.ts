/** The main entry point of `@quorate/client`. */
export type { Admin, AdminClient } from './admin/admin.ts';
export type { Access, Auth, Permission, Roles, Users } from './admin/auth.ts';
export type {
  ClusterEvent,
  CollectedMember,
  Diagnosis,
  LeaseRenewal,
  MemberReport,
  PeerReport,
  Timings,
} from './admin/diagnosis.ts';
export type { BackupOptions } from './admin/backup-source.ts';
export type { Alarm, Alarms, Backup, HistoryHash, Maintenance, MemberStatus } from './admin/maintenance.ts';
export type { Member, Members } from './admin/members.ts';
export type { AdminCallOptions, AdminRpc, RpcService, UnaryRpc } from './admin/rpc.ts';
export type { ResponseHeader } from './admin/values.ts';
export type { AdminOptions, ConnectOptions, WithPasswordFile } from './api/connect-options.ts';
export { Client, type ClientStats } from './client.ts';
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
} from './api/keyspace.ts';
export type {
  Expected,
  Kv,
  LeaseOptions,
  ListOptions,
  ReadOptions,
  ScanOptions,
  SwapResult,
  UpdateResult,
} from './api/kv.ts';
export type { Lease, LeaseGrantOptions, Leases } from './api/lease.ts';
export { isLive } from './api/liveness.ts';
export { isReady } from './api/readiness.ts';
export type { SchemaIssue, SchemaResult, StandardSchema } from './api/standard-schema.ts';
export type { Status } from './api/status.ts';
export type { ConnectionTrace, DialReason, ReuseReason } from './core/connection-trace.ts';
export type { RequestTrace, WatchTrace, WorkTrace } from './api/tracing.ts';
export type { Codec } from './api/typed-values.ts';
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
} from './api/txn.ts';
export type { Watch, WatchBatch, WatchOptions } from './api/watch.ts';
export { type ProgressOptions, reportProgress } from './api/progress.ts';
export { whenHeld } from './api/when-held.ts';
export type { Credentials, FileCredentials } from './calls/credentials.ts';
export { callError } from './calls/call-faults.ts';
export type { PlainOptions } from './core/plain-options.ts';
export type { CallOptions, ClientState } from './calls/caller.ts';
export type { HistoryChange } from './calls/history.ts';
export type { CronJob, CronRun } from './recipes/cron/run.ts';
export type { RunState } from '../common/recipes/schedule-records.ts';
export type { Schedule } from './recipes/cron/schedule.ts';
export type { PastRun, ScheduleInfo, Schedules } from './recipes/cron/schedules.ts';
export type { CronOptions, IntervalCronOptions } from './recipes/cron/spec.ts';
export { connect, createAdmin, type InProcessServer } from './connect.ts';
export { createClient, type CreateClientOptions } from './create-client.ts';
export type { ErrorCode } from './core/error-code.ts';
export type { AcquireOptions } from './recipes/locks/acquire.ts';
export type { Barrier, EnterOptions, Presence } from './recipes/barriers/barrier.ts';
export type {
  CampaignOptions,
  Election,
  Leader,
  LeadOptions,
  Observation,
} from './recipes/elections/election.ts';
export type { Term } from './recipes/elections/term.ts';
export type { Grant, GrantState } from './recipes/locks/grant.ts';
export type {
  CallbackEvent,
  CallbackTrace,
  ContextWrapper,
  WorkerEvent,
} from './recipes/supervision/callback-trace.ts';
export type { GrantEvent, GrantKind, GrantTrace } from './recipes/locks/grant-trace.ts';
export type { Config, ConfigChange, ConfigOptions } from './recipes/data/config.ts';
export type { Counter } from './recipes/data/counter.ts';
export type { Ids, IdsOptions } from './recipes/data/ids.ts';
export type { Latch } from './recipes/barriers/latch.ts';
export type { LiveView } from './recipes/data/live-view.ts';
export type { Mirror, MirrorChange, MirrorOptions } from './recipes/data/mirror.ts';
export type { OnceFunction, OnceOptions } from './recipes/data/once.ts';
export type { RateDecision, RateLimiter, RateLimiterOptions } from './recipes/data/rate-limiter.ts';
export type { Transaction, TransactOptions } from './recipes/data/transact.ts';
export type { ExpiryOptions } from './recipes/locks/expiring/expiry-options.ts';
export type { ExtendLockOptions, ReleaseLockOptions } from './recipes/locks/expiring/expiring-locks.ts';
export type { Mutex, MutexOptions } from './recipes/locks/mutex.ts';
export type { LockCallback, RunOptions, TryRunResult } from './recipes/locks/run-under.ts';
export type { RwLock } from './recipes/locks/rw-lock.ts';
export type { PermitOptions, Semaphore } from './recipes/locks/semaphore.ts';
export type { LockInfo, LockQueryOptions, LockSnapshot } from './recipes/locks/web-lock-query.ts';
export type { LockMode, LockRequestOptions, WebLock } from './recipes/locks/web-lock-request.ts';
export type { WebLocks } from './recipes/locks/web-locks.ts';
export { leaseId, type LeaseId, revision, type Revision } from './core/ids.ts';
export type { LeaseState } from './core/lease-deadline.ts';
export type { Outcome } from './core/outcome.ts';
export { isLockLost } from './core/lock-loss.ts';
export { type ErrorFacts, isQuorateError, QuorateError } from './core/quorate-error.ts';
export { RetryAfterError } from './core/retry-after.ts';
export type { Clock, Timer } from './lib/clock.ts';
export type { Logger } from './lib/logger.ts';
export type { Random } from './lib/random.ts';
export { GrpcTransport } from './transport/grpc-transport.ts';
export type { TlsOptions } from './transport/tls-credentials.ts';
export type { InProcessMember } from './transport/memory-transport.ts';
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
} from './transport/transport.ts';
export type { Bytes } from './wire/bytes.ts';
export type { KeyRange } from './wire/key-range.ts';
export type { KeyValue } from './wire/key-value.ts';
export type { CompactResult, DeleteResult, PutResult, RangeResult } from './wire/kv-responses.ts';
export type { Sort, SortTarget } from './wire/kv-requests.ts';
export type { LeaseInfo } from './wire/lease-wire.ts';
export type { Consistency, RequestKind } from './wire/request.ts';
export type { RequestOperation } from './wire/request-subject.ts';
export type { AddResult, AppendResult } from './wire/txn-wire.ts';
export type { DeleteCause, WatchEvent } from './wire/watch-wire.ts';
export type { Assignment } from './recipes/workers/assignment.ts';
export type {
  Feed,
  FeedBatch,
  FeedClaim,
  FeedConsumeOptions,
  FeedLock,
  FeedOptions,
  FeedSink,
} from './recipes/feed/feed.ts';
export { type GrpcModule, registerResolver } from './recipes/registry/grpc-resolver.ts';
export type { Partition, Partitions, PartitionsOptions } from './recipes/sets/partitions.ts';
export type {
  DeadLetter,
  JobOptions,
  ProcessOptions,
  Queue,
  QueueOptions,
  QueueScheduleOptions,
  QueueStatsOptions,
} from './recipes/queue/queue.ts';
export type { QueueSchedule } from './recipes/queue/queue-schedules.ts';
export type { IntervalTiming, RuleTiming, Timing } from './recipes/cron/timing.ts';
export type { QueueStats } from './recipes/queue/queue-jobs.ts';
export type { Job } from './recipes/queue/job.ts';
export type { InstanceState } from '../common/recipes/registry.ts';
export type { RegisterOptions, Registration } from './recipes/registry/registration.ts';
export type { Instance, InstanceList, Registry } from './recipes/registry/registry.ts';
export type { WorkerOptions } from './recipes/workers/worker.ts';
export type { DisconnectOptions } from './core/disconnect-options.ts';
export type { OutageOptions } from './core/outage-options.ts';
export { extendLock, releaseLock } from './expiring-lock-calls.ts';
export { workSet } from './work-set.ts';
export type { ItemStatus } from './recipes/sets/item-status.ts';
export type { WorkItem, WorkSet, WorkSetOptions, WorkSetRunOptions } from './recipes/sets/work-set.ts';
