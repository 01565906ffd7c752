/** The composition root: creates the parts of a client and wires them together. */
import { randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import { NO_VERIFICATION } from '../common/connection-settings.ts';
import { parseEndpoints } from '../common/endpoints.ts';
import { Admin, type AdminClient } from './admin/admin.ts';
import type { AdminRpcDeps } from './admin/rpc.ts';
import { retryLoop } from './calls/retry-loop.ts';
import { Client, type ClientDeps } from './client.ts';
import {
  ADMIN_OPTIONS,
  type AdminOptions,
  AUTH_OPTIONS,
  checkTypes,
  CONNECT_OPTIONS,
  type ConnectOptions,
  proxyOf,
  tlsOf,
  usesWorker,
  type WithPasswordFile,
} from './api/connect-options.ts';
import { leaseWarning } from './api/lease-event.ts';
import { CLIENT_NAME_HEADER, encodeClientName, shortClientName } from '../common/client-name.ts';
import { checkBytesOfAnyRealm, Requests } from './api/requests.ts';
import { StatusEmitter } from './api/status.ts';
import {
  connectionChannel,
  dropChannel,
  historyChannel,
  leaseChannel,
  retryChannel,
  TracedCaller,
} from './api/tracing.ts';
import type { Caller, CallOptions, ClientCaller, ClientState } from './calls/caller.ts';
import { CredentialSource } from './calls/credentials.ts';
import { DroppedCalls } from './calls/dropped-calls.ts';
import { type Connectivity, createConnectivity } from './calls/connectivity.ts';
import { History, type HistoryChange, historyWarning } from './calls/history.ts';
import { LeaseKeeper } from './calls/stream/lease-keeper.ts';
import { OpenStreams } from './calls/stream/member-stream.ts';
import { GrantNotices } from './calls/session/grant-notices.ts';
import { SessionCaller, type SessionCallerOptions } from './calls/session/session-caller.ts';
import { UnaryCaller } from './calls/unary-caller.ts';
import { streamRange } from './calls/stream/range-stream.ts';
import { WatchStream, type WatchStreamOptions } from './calls/stream/watch-stream.ts';
import { canceled, orAborted, withLinkedSignal, withTimeout } from './calls/waiting.ts';
import { WatchStarts } from './calls/watch-starts.ts';
import { describeWrongPort } from './calls/wrong-port.ts';
import { isRecord, wrongType } from './core/argument-types.ts';
import { environmentSettings } from './core/environment.ts';
import type { Revision } from './core/ids.ts';
import { LoadControl } from './core/load-control.ts';
import { MemberTime } from './core/member-time.ts';
import { checkMs } from './core/numbers.ts';
import { checkOptions, type KnownOptions } from './core/option-names.ts';
import { invalidArgument, isQuorateError, QuorateError } from './core/quorate-error.ts';
import { TokenMonitor } from './core/token-monitor.ts';
import { systemClock } from './lib/clock.ts';
import { guardedLogger } from './lib/guarded-logger.ts';
import { createWarningLogger, silentLogger } from './lib/logger.ts';
import { clientRandom, randomId } from './lib/random.ts';
import { Admission } from './recipes/runtime/admission.ts';
import { hasFakeTimers, WorkReports } from './recipes/reports/work-reports.ts';
import { GrpcTransport } from './transport/grpc-transport.ts';
import type { Transport } from './transport/transport.ts';
import { type InProcessMember, MemoryTransport } from './transport/memory-transport.ts';
import { loadCredentials } from './load-credentials.ts';
import { readPassword } from './transport/password-file.ts';
import { TlsMaterial, TlsMaterialError, type TlsOptions } from './transport/tls-credentials.ts';
import { namespaceFrom } from './wire/key-range.ts';
import { WorkerKeeper } from './calls/renewer/worker-keeper.ts';

const TIMEOUT_MS = 5_000;
const NAME_WORDS = 2;
/** The default of the options, which shows that a call has no second argument. */
const OMITTED = {};
/** Placeholder address of an in-process member. */
const IN_PROCESS = 'in-process:1';

/** A member that runs in this process, as returned by `startServer`. */
export interface InProcessServer {
  /** The member's in-process transport. */
  readonly inProcess: InProcessMember;
  /** Settles when the member has stopped. */
  readonly done?: Promise<unknown>;
}

/** @inline */
type Target = string | readonly string[] | InProcessServer;
/**
 * Options as the only argument.
 * @inline
 */
type OptionsFirst<Options> = WithPasswordFile<Options> & { readonly endpoints?: Target | undefined };

function isOptions(target: unknown): target is OptionsFirst<object> {
  return isRecord(target) && !('inProcess' in (target as object));
}

function splitTarget(method: string, given: OptionsFirst<object>, known: KnownOptions): [Target | undefined, object] {
  checkOptions(method, given, { endpoints: true, ...known });
  const { endpoints, ...options } = given;
  return [endpoints, options];
}

/**
 * Connects to a Quorate or etcd cluster, and resolves when a member has responded.
 *
 * @param target Endpoints such as `a:2379,b:2379`, `https://a:2379` or `unix:///run/quorate.sock`, an array of them, or
 * an in-process member. If omitted, the endpoints, TLS files and login come from `QUORATE_ENDPOINTS` and related variables, or else from
 * etcdctl's. The options can also be the only argument, as in `connect({ name })` or `connect({ endpoints, name })`.
 * @throws UNAVAILABLE, with the error of each endpoint, if no member responds within `connectTimeout`; INVALID_ARGUMENT
 * for an invalid target or option; AUTHENTICATION_FAILED for a wrong login; CANCELED if `signal` is aborted;
 * MULTIPLE_CLUSTERS if the endpoints belong to more than one running cluster.
 * @example
 * const client = await connect('10.0.0.1:2379,10.0.0.2:2379', { namespace: 'orders/' });
 * await client.kv.put('greeting', 'hello');
 * await client.close();
 */
export async function connect(
  target?: Target | OptionsFirst<ConnectOptions>,
  options: WithPasswordFile<ConnectOptions> = OMITTED,
): Promise<Client> {
  if (options === OMITTED && isOptions(target)) return connect(...splitTarget('connect', target, CONNECT_OPTIONS));
  if (options === null) throw wrongType('the options of connect must be an object', options);
  checkOptions('connect', options, CONNECT_OPTIONS);
  if (target === undefined) return connect(...withEnvironment(options));
  const deps = createCheckedDeps(target, options);
  const { signal } = options;
  try {
    if (signal?.aborted === true) throw canceled(signal);
    if (typeof options.tls === 'object' && options.transport === undefined) await checkTlsMaterial(options.tls);
    return await (deps.renewer === undefined
      ? openClient(deps, options)
      : openWithRenewer(deps, options, deps.renewer));
  } catch (error) {
    deps.renewer?.close();
    deps.end();
    throw error;
  }
}

/** Connects while the renewer thread starts. A failure of the thread takes precedence, because no retry can fix it. */
async function openWithRenewer(
  deps: SharedDeps,
  options: WithPasswordFile<ConnectOptions>,
  renewer: WorkerKeeper,
): Promise<Client> {
  const failing = new AbortController();
  const opening = withLinkedSignal([options.signal, failing.signal], (signal) =>
    openClient(deps, { ...options, signal }),
  );
  const opened = opening.catch(() => undefined);
  try {
    await orAborted(renewer.started(), options.signal);
  } catch (error) {
    failing.abort();
    await (await opened)?.close({ timeout: 0 });
    throw error;
  }
  return opening;
}

function openClient(deps: SharedDeps, options: WithPasswordFile<ConnectOptions>): Promise<Client> {
  const { auth, signal, connectTimeout = TIMEOUT_MS } = options;
  const prepare = auth && ((): Promise<number> => logIn(deps, connectTimeout, signal));
  return connectOnce(deps, options, prepare, (opened) =>
    assembleClient(deps, opened.caller, () => opened.isExactlyOnce),
  );
}

/**
 * @internal One attempt at a client's first connection: the login, the session, and the check for a single cluster.
 * `prepare` logs in and returns the time left for the session. `build` creates the result before a cluster is chosen.
 */
export async function connectOnce<Result>(
  deps: SharedDeps,
  options: WithPasswordFile<ConnectOptions>,
  prepare: (() => Promise<number>) | undefined,
  build: (opened: Opened) => Result,
): Promise<Result> {
  const { signal, connectTimeout = TIMEOUT_MS } = options;
  const { guard } = deps;
  const assertOneCluster = (): Promise<void> | undefined => guard && orAborted(guard.assertOneCluster(signal), signal);
  let opened: Opened | undefined;
  guard?.beginOpening();
  deps.connections.expectHeartbeats(true);
  try {
    const leftMs = prepare === undefined ? connectTimeout : await prepare();
    if (signal?.aborted === true) throw canceled(signal);
    opened = await openCaller(deps, options, leftMs);
    const result = build(opened);
    if (guard !== undefined) await assertOneCluster();
    guard?.endOpening();
    return result;
  } catch (error) {
    await opened?.caller.close(0);
    // The login may have reached a cluster that has other users.
    if (isQuorateError(error, 'AUTHENTICATION_FAILED')) await assertOneCluster();
    throw error;
  }
}

/**
 * Creates a client that has only the admin API. It opens no session and connects on the first call, so it also works
 * while the cluster has no leader. It tries the endpoints in the given order. `target` is the same as for `connect`.
 *
 * @throws INVALID_ARGUMENT for an invalid target or option.
 * @example
 * const admin = createAdmin('10.0.0.1:2379,10.0.0.2:2379');
 * console.log(await admin.maintenance.status());
 * admin.close();
 */
export function createAdmin(
  target?: Target | OptionsFirst<AdminOptions>,
  options: WithPasswordFile<AdminOptions> = OMITTED,
): AdminClient {
  if (options === OMITTED && isOptions(target))
    return createAdmin(...splitTarget('createAdmin', target, ADMIN_OPTIONS));
  options ??= {};
  checkOptions('createAdmin', options, ADMIN_OPTIONS);
  if (target === undefined) return createAdmin(...withEnvironment(options));
  // A random source that always returns 0 makes the admin client start at the first endpoint.
  const deps = createCheckedDeps(target, { ...options, random: { below: () => 0 } });
  return Object.assign(new Admin(deps), { close: deps.end });
}

/** @internal Returns the endpoints of the environment, and `options` with its TLS settings and login as defaults. */
export function withEnvironment<Options extends WithPasswordFile<AdminOptions>>(options: Options): [string, Options] {
  const { endpoints, ...defaults } = environmentSettings(process.env);
  const { tls = defaults.tls, auth = defaults.auth } = options;
  return [endpoints, { ...options, tls, auth }];
}

/**
 * @internal Creates a client for a member's web console. It sends unary calls and opens no session, so it needs no leader
 * and writes nothing to the log by itself. It does not retry a write whose outcome is unknown. Only a session receives
 * the quorum clock, so the caller passes it as `time`.
 */
export function createSessionlessClient(
  target: InProcessServer,
  options: WithPasswordFile<ConnectOptions>,
  time: Readonly<Record<'timeMs' | 'leadMs', number>>,
): Client {
  const deps = createCheckedDeps(target, options);
  deps.memberTime.update(time.timeMs, deps.clock.now(), time.leadMs);
  return assembleClient(deps, new UnaryCaller(deps), () => true);
}

/** Rejects unusable certificates and keys. A missing file is accepted, because it may appear before the timeout. */
async function checkTlsMaterial(tls: TlsOptions): Promise<void> {
  await new TlsMaterial(tls, silentLogger).read().catch((error: unknown) => {
    if (error instanceof TlsMaterialError) throw invalidArgument(error.message, { cause: error });
  });
}

/** @internal The state and services that all parts of a client share. */
export interface SharedDeps
  extends SessionCallerOptions,
    AdminRpcDeps,
    Connectivity,
    Pick<ClientDeps, 'requests' | 'instance' | 'board' | 'memberEnded' | 'end' | 'waitForOwnLocks'> {
  /** See `Transport.isSimulated`. */
  readonly isSimulated: boolean;
  readonly tokenMonitor: TokenMonitor;
  readonly openStreams: OpenStreams;
  /** Renews leases in a worker thread. Undefined if the main event loop renews them. */
  readonly renewer: WorkerKeeper | undefined;
}

/** @internal Builds the SharedDeps. This does no network I/O, so every failure is reported as INVALID_ARGUMENT. */
export function createCheckedDeps(target: unknown, options: WithPasswordFile<ConnectOptions>): SharedDeps {
  try {
    const server: Partial<InProcessServer> = typeof target === 'object' && target !== null ? target : {};
    const { inProcess } = server;
    if (inProcess === undefined) return createDeps(target, options);
    const transport = Object.assign(new MemoryTransport(new Map([[IN_PROCESS, inProcess]])), { isSingleCluster: true });
    return createDeps(IN_PROCESS, { ...options, transport }, server.done);
  } catch (error) {
    if (isQuorateError(error)) throw error;
    const detail = `an option of connect is invalid: ${String(error)}`;
    throw invalidArgument(detail, { cause: error });
  }
}

function createDeps(
  endpoints: unknown,
  options: WithPasswordFile<ConnectOptions>,
  memberEnded?: Promise<unknown>,
): SharedDeps {
  const { timeout: timeoutMs = TIMEOUT_MS, connectTimeout = TIMEOUT_MS, auth } = options;
  const { clock = systemClock, logger: given = createWarningLogger() } = options;
  checkMs('timeout', timeoutMs);
  checkMs('connectTimeout', connectTimeout);
  checkTypes({ ...options, logger: given });
  const logger = guardedLogger(given);
  const random = clientRandom(options.random, { below: randomInt });
  const { addresses, isSecure } = parseEndpoints(endpoints, invalidArgument);
  const tls = tlsOf(options.tls, isSecure);
  checkOptions('auth', auth, AUTH_OPTIONS);
  if (tls?.insecureSkipVerify === true) logger.warn(NO_VERIFICATION);
  const transport: Transport = options.transport ?? new GrpcTransport(tls, proxyOf(options.proxy), logger);
  const loaded = auth && loadCredentials(auth, logger);
  const credentials = loaded && new CredentialSource(loaded, readPassword, clock, logger);
  const connectivity = createConnectivity({
    transport,
    endpoints: addresses,
    auth: credentials,
    tls: options.transport === undefined ? tls : undefined,
    clock,
    random,
    logger,
    onStep: (step) => connectionChannel.publish(step),
  });
  const { connections, rotation, authenticator } = connectivity;
  const tokenMonitor = new TokenMonitor(logger);
  if (options.namespace !== undefined && options.namespace?.length !== 0)
    checkBytesOfAnyRealm('namespace', options.namespace);
  const requests = new Requests(namespaceFrom(options.namespace));
  const board = new StatusEmitter();
  const closing = new AbortController();
  const openStreams = new OpenStreams();
  const stats = { inFlight: 0, waiting: 0, sent: 0, retries: 0, frames: 0, dropped: 0, reconnects: 0, seenRevision: 0 };
  const dropped = new DroppedCalls({ clock, logger, stats, onDrop: () => dropChannel.publish({}) });
  const onReplaced = (change: HistoryChange): void => {
    logger.warn(historyWarning(change), change);
    tokenMonitor.historyReplaced(change.revision);
    historyChannel.publish(change);
    board.emit(change);
    openStreams.resetHistory(change.revision);
  };
  const instance = options.name ?? `${hostname()} ${process.pid}`;
  const identity = { [CLIENT_NAME_HEADER]: encodeClientName(shortClientName(instance)) };
  const renewerData = { addresses, tls, auth: loaded, proxy: options.proxy, identity };
  return {
    ...connectivity,
    usesTls: tls !== undefined,
    isSimulated: transport.isSimulated === true,
    tokenMonitor,
    closed: closing.signal,
    requests,
    namespaceLength: requests.namespace?.length ?? 0,
    timeoutMs,
    clock,
    random,
    logger,
    waitForOwnLocks: options.waitForOwnLocks,
    memberEnded,
    instance,
    identity,
    stats,
    history: new History({ clock, random, stats, onReplaced }),
    memberTime: new MemberTime(),
    notices: new GrantNotices(),
    renewals: {},
    load: new LoadControl(),
    dropped,
    openStreams,
    board,
    renewer: usesWorker(options) ? new WorkerKeeper(renewerData, rotation, clock, logger, authenticator) : undefined,
    onEvent(event) {
      if (event.kind === 'retry') return retryChannel.publish(event);
      logger.debug(event.kind, event);
      board.emit(event);
    },
    end() {
      closing.abort();
      dropped.close();
      openStreams.close();
      connections.close();
    },
  };
}

/** Logs in, retrying for up to `timeoutMs` because the members may still be starting. Returns the remaining time. */
function logIn(deps: SharedDeps, timeout: number, signal: AbortSignal | undefined): Promise<number> {
  const { clock, rotation } = deps;
  const retryIf = ({ code }: QuorateError): boolean => code === 'UNAVAILABLE' || code === 'DEADLINE_EXCEEDED';
  const onTimeout = (cause: QuorateError): QuorateError => {
    const detail = `no member answered within ${timeout} ms: ${rotation.failureSummary}`;
    return new QuorateError('UNAVAILABLE', { outcome: 'notApplied', detail, cause });
  };
  deps.connections.needBy(clock.now() + timeout);
  return retryLoop(deps, { timeout, signal, retryIf, onTimeout }, async (deadlineAt) => {
    const leftMs = (): number => Math.max(1, Math.ceil(deadlineAt - clock.now()));
    await withTimeout(clock, { timeout: leftMs(), signal }, deps.tokens.refresh());
    return leftMs();
  });
}

interface Opened {
  readonly caller: ClientCaller;
  readonly isExactlyOnce: boolean;
}

/** Opens a session. Falls back to unary calls if the members do not support sessions, as with etcd. */
async function openCaller(
  deps: SharedDeps,
  options: WithPasswordFile<ConnectOptions>,
  leftMs: number,
): Promise<Opened> {
  const { signal, connectTimeout = TIMEOUT_MS } = options;
  // A rebuilt cluster may give this client's session ID to another client. A random suffix on the client name lets
  // members tell the two apart.
  const clientName = `${shortClientName(deps.instance)} ${randomId(deps.random, NAME_WORDS)}`;
  const session = new SessionCaller(deps, clientName);
  const opening = await orAborted(session.start(leftMs, connectTimeout), signal, () => session.close(0));
  if (opening === 'session') return { caller: session, isExactlyOnce: true };
  await session.close(0);
  deps.connections.expectHeartbeats(false);
  const caller = new UnaryCaller(deps);
  try {
    await requireEtcd(caller, deps, { signal, timeout: leftMs });
  } catch (error) {
    await caller.close(0);
    throw error;
  }
  return { caller, isExactlyOnce: false };
}

/** Checks for etcd's Range RPC, because an unrelated gRPC server lacks Quorate's session API just as etcd does. */
async function requireEtcd(
  caller: Caller,
  { requests, connections, rotation }: SharedDeps,
  options: CallOptions,
): Promise<void> {
  try {
    await caller.call(requests.get('quorate', 'serializable'), options);
  } catch (error) {
    if (isQuorateError(error, 'CANCELED')) throw error;
    if (!isQuorateError(error, 'UNIMPLEMENTED')) return;
    const { member = rotation.current } = error;
    const describing = describeWrongPort(
      connections.forCall(member),
      Math.min(options.timeout ?? Infinity, TIMEOUT_MS),
    );
    const detail = `${member}: ${await orAborted(describing, options.signal)}`;
    throw new QuorateError('UNAVAILABLE', { outcome: 'notApplied', detail, cause: error });
  }
}

/** Returns the cluster's current revision with a linearizable request that works for any user. */
async function newestRevision(caller: Caller, requests: Requests): Promise<Revision> {
  const options = { timeout: Infinity };
  try {
    return (await caller.call(requests.range('quorate', 'linearizable', { countOnly: true }), options)).revision;
  } catch (error) {
    if (!isQuorateError(error, 'PERMISSION_DENIED')) throw error;
    // Without read permission, use an empty transaction. It needs none, but goes through the Raft log like a write.
    const answer = await caller.call(requests.guardedTxn([], [], [], []), options);
    if (answer === undefined) throw error;
    return answer.revision;
  }
}

/** @internal */
export function assembleClient(deps: SharedDeps, caller: ClientCaller, isExactlyOnce: () => boolean): Client {
  const { history, requests, board, stats, clock, logger } = deps;
  const streams: WatchStreamOptions = {
    ...deps,
    namespace: requests.namespace,
    onReconnect: (member, reason) => deps.onEvent({ kind: 'reconnecting', member, reason }),
  };
  history.begin(() => newestRevision(caller, requests));
  const watches = new WatchStream(streams);
  const leaseKeeper = deps.renewer ?? new LeaseKeeper({ ...deps, session: deps.renewals });
  // Locks that this client has released may be back on a lease that has outlasted the restore of the members' disks.
  deps.renewals.onRollback = () => {
    for (const lease of leaseKeeper.leases) {
      if (!lease.hasOutageGrace) continue;
      logger.warn(`giving up lease ${lease.id}: the cluster was rolled back, and has lost writes of this client`);
      lease.lose();
    }
  };
  deps.guard?.listeners.add((clusterId, isReplacement) => {
    history.clusterId = clusterId;
    if (isReplacement) {
      // A restored cluster may have a lease, but not the locks and keys that were attached to it after the backup.
      for (const lease of leaseKeeper.leases) lease.lose();
      history.clusterReplaced();
    }
    deps.renewer?.useCluster(clusterId);
  });
  const admin = new Admin(deps);
  const watchStarts = new WatchStarts(new TracedCaller(caller), history);
  const state = (): ClientState => {
    const { state: callerState = 'connected' } = caller;
    return callerState === 'connected' ? deps.openStreams.state : callerState;
  };
  return new Client({
    ...deps,
    admission: new Admission(deps),
    admin,
    reports: new WorkReports({
      ...deps,
      rpc: admin.rpc,
      namespace: requests.namespace,
      state,
      isEnabled: () => isExactlyOnce() && !deps.isSimulated && !hasFakeTimers(),
    }),
    caller: watchStarts,
    markWatchStart: () => watchStarts.mark(),
    isExactlyOnce,
    leaseKeeper,
    renewsInWorker: deps.renewer !== undefined,
    onLeaseEvent(event, isUnused) {
      leaseChannel.publish(event);
      const warning = leaseWarning(event);
      if (warning !== undefined) logger[isUnused ? 'debug' : 'warn'](warning, event);
      if (event.kind === 'leaseAtRisk' || event.kind === 'leaseLost') board.emit(event);
    },
    observe: streams,
    memberTime: () => deps.memberTime.quorumTime(clock.now()),
    memberWallTime: () => deps.memberTime.wallTime(clock.now()),
    openWatch: (spec, onBehind) => watches.open(spec, onBehind),
    streamRange: (request, options) => streamRange(deps, request, options),
    state,
    lastFailure: () => caller.lastFailure,
    abandon: (detail) => caller.abandon?.(detail),
    stats() {
      caller.count();
      return { ...stats, waiting: stats.waiting + deps.load.waitingLocks };
    },
  });
}
