/** The public types of `quorate/testing`. All durations are in milliseconds of virtual time unless stated otherwise. */
import type { Client, Clock, ConnectOptions } from '../client/index.ts';

/** Options of `testCluster`. An unknown or invalid option is rejected with INVALID_ARGUMENT. */
export interface TestClusterOptions {
  /** The number of members, from 1 to 7. Default: 3. */
  readonly members?: number;
  /** Determines all latencies, timeouts and IDs, so that equal seeds give equal runs. Default: 1. */
  readonly seed?: number;
  /** The wall-clock time at the start, which schedules use. Default: 2020-01-01T00:00:00Z. */
  readonly startsAt?: Date;
  /**
   * How long, in real milliseconds, the test may leave the cluster idle before it fails with STALLED instead of hanging.
   * Infinity turns the check off. Default: 2,000.
   */
  readonly stallTimeout?: number;
  /**
   * Gives the code inside `spawn` the timers, clocks and random numbers of its simulated process: `setTimeout`,
   * `setInterval`, `setImmediate`, `node:timers/promises`, `AbortSignal.timeout`, `Date`, `performance.now`,
   * `process.hrtime`, `process.uptime` and `Math.random`. Other code keeps the real ones, and `close` restores them.
   * An unhandled rejection of an instance then fails the test, a deploy calls its SIGTERM listeners, and `process.exit`
   * ends the simulated process, unless the test has stubbed that function. Default: false.
   */
  readonly virtualGlobals?: boolean;
  /** The time from the SIGTERM of a deploy until the process is killed. Default: 10,000. */
  readonly gracePeriod?: number;
}

/** The options of `connect` that apply to a client of a test cluster. By default, warnings go to the timeline. */
export type TestClientOptions = Pick<
  ConnectOptions,
  'namespace' | 'auth' | 'timeout' | 'connectTimeout' | 'logger' | 'waitForOwnLocks'
>;

/** A client, a member, or the name of either. */
export type FaultTarget = Client | TestMember | string;

/** A member of a test cluster. Its methods resolve when the requests in flight have had their effect. */
export interface TestMember {
  /** `m1`, `m2` and so on. */
  readonly name: string;
  /** False after a crash or stop, until the member has restarted. A paused member counts as running. */
  readonly isRunning: boolean;
  /** Ends the member's process, which closes its connections. It may lose unsynced writes and unflushed state. */
  crash(): Promise<void>;
  /** Shuts the member down as SIGTERM does: a leader first transfers its leadership. Advances time as needed. */
  stop(): Promise<void>;
  /** Starts the member again from its disk. Does nothing if it is running. Advances time as needed. */
  restart(): Promise<void>;
}

/**
 * Real I/O: a promise, or a function that starts it. The function gets real timers, also with `virtualGlobals`. If
 * `explore` pauses the process before the call, the function runs after the pause.
 */
export type Trackable<Result> = PromiseLike<Result> | (() => PromiseLike<Result>);

/** Options of `trackCalls`. */
export interface TrackCallsOptions<Dependency> {
  /**
   * Closes the dependency's connections. It is called when the instance that called `trackCalls` is killed, or else when
   * the cluster closes. Default: the dependency stays open.
   */
  readonly close?: (dependency: Dependency) => unknown;
}

/**
 * The simulated process around one client. Application code that takes its timers from here, or from `virtualGlobals`,
 * stands still while the process is paused, and never continues after it is killed.
 */
export interface TestProcess {
  readonly name: string;
  /** The process's virtual clock and timers. */
  readonly clock: Clock;
  /** Resolves after `ms`, which counts as at least 1. Rejects with the signal's reason if `signal` aborts first. */
  readonly sleep: (ms: number, signal?: AbortSignal) => Promise<void>;
  /** Like `Math.random`, but determined by the seed. */
  readonly random: () => number;
  /** Like {@link TestCluster.track}, but a paused process gets the result only when it resumes. */
  readonly track: <Result>(work: Trackable<Result>) => Promise<Result>;
  /**
   * Calls `work` inside this process, as an incoming request would, so that it gets the process's virtual globals. Waits
   * while the process is paused. Rejects with KILLED if the process is killed first.
   */
  readonly run: <Result>(work: () => Result | PromiseLike<Result>) => Promise<Result>;
}

/** The code of one instance of an application. */
export type InstanceMain = (client: Client, process: TestProcess) => unknown;

/**
 * Real members and clients in one process, on a virtual clock, network and disk. A request takes a few virtual
 * milliseconds, which pass by themselves. Everything that takes longer needs `advance` or `advanceUntil`.
 */
export interface TestCluster extends AsyncDisposable {
  readonly seed: number;
  readonly members: readonly [TestMember, ...TestMember[]];
  /** The Raft leader. Throws NO_LEADER during an election. A leader that is cut off counts until it is replaced. */
  readonly leader: TestMember;
  /** The virtual time since the cluster was created. */
  readonly now: number;
  /** The last 10,000 events, one per line: faults, Raft leaders, locks, jobs, clients' warnings and notes. */
  readonly timeline: readonly string[];

  /**
   * Connects a real client in a new simulated process. `name` identifies it in the timeline and as a lock holder, and
   * can be used again once the client is killed or closed. Rejects as `connect` does.
   */
  connect(name: string, options?: TestClientOptions): Promise<Client>;
  /**
   * Runs `main` with a client in a new simulated process, and again after each restart. It starts once connected. If
   * `main` throws, the test fails: `advance`, `advanceUntil` or `close` rejects with that error.
   */
  spawn(name: string, main: InstanceMain, options?: TestClientOptions): void;
  /** Returns the simulated process of a client. */
  processOf(client: Client): TestProcess;

  /** Advances time by `ms`, and by up to 100 ms more while requests are in flight. Concurrent calls overlap. */
  advance(ms: number): Promise<void>;
  /** Advances time until `work` settles, and settles like it. Rejects with TIME_LIMIT after `timeLimit` (10 minutes). */
  advanceUntil<Result>(work: PromiseLike<Result>, options?: { readonly timeLimit?: number }): Promise<Result>;
  /**
   * Holds back `advance` until `work`, which waits for real I/O, has settled. Requests to the cluster continue meanwhile.
   * The test fails with STALLED if `work` takes over 30 real seconds.
   *
   * @example
   * const { rows } = await cluster.track(() => pool.query('SELECT * FROM payouts'));
   */
  track<Result>(work: Trackable<Result>): Promise<Result>;

  /** Freezes a process, as a long garbage collection does. Its clock keeps running, so time has jumped when it resumes. */
  pause(target: FaultTarget): void;
  /** Ends a pause. */
  resume(target: FaultTarget): void;
  /** Cuts a client or member off from all others. Returns a function that ends only this fault. */
  isolate(target: FaultTarget): () => void;
  /** Lets the listed members and clients reach only each other. Returns a function that ends only this partition. */
  partition(side: readonly FaultTarget[]): () => void;
  /** Ends all partitions and isolations. */
  heal(): void;
  /**
   * Loses the next reply to a request of this client, and breaks the connection. The SDK then retries. With `isolateFor`,
   * the client is also cut off for that long, so that its call can time out although it was applied.
   */
  dropNextReply(client: Client | string, options?: { readonly isolateFor?: number }): void;
  /** Ends a process without cleanup, as SIGKILL does. A client's pending calls never settle, and new ones reject. */
  kill(target: FaultTarget): void;
  /** Starts a member, or an instance from `spawn`, again after it was killed. */
  restart(target: TestMember | string): void;
  /**
   * Ends all faults, including the random faults of `explore`, and restarts all members and instances that are down.
   * Resolves when the cluster has a leader and all clients are connected.
   */
  recover(): Promise<void>;

  /** Adds a line to the timeline. */
  note(text: string): void;
  /** Stops time and fails the test. Use it inside a cron job or a term, where the SDK would catch a thrown error. */
  fail(error: unknown): void;
  /** Ends all processes at once, so clients need no `close`. Rejects with a failure that was not reported yet. */
  close(): Promise<void>;
}

/** A kind of random fault. `killClient` applies only to instances from `spawn`, which are then restarted. */
export type FaultKind =
  'pauseClient' | 'isolateClient' | 'dropReply' | 'killClient' | 'crashMember' | 'pauseMember' | 'partition';

/**
 * An event of a client at which a fault can start.
 * - `request`: the client is about to send a request.
 * - `reply`: the cluster has executed a request, and the reply has not arrived yet.
 * - `grant`: the client has just received a lock, a permit or leadership.
 */
export type FaultEvent = 'request' | 'reply' | 'grant';

/** The `count`-th event of one sort of a client, counting from 1 and across restarts. */
export interface FaultTrigger {
  readonly client: string;
  readonly event: FaultEvent;
  readonly count: number;
}

/** One fault of a run of `explore`. */
export interface Fault {
  readonly kind: FaultKind;
  /** The name of the client or member, or the names on one side of a partition. */
  readonly targets: readonly string[];
  /** The time until the target resumes, restarts or is reachable again. */
  readonly duration: number;
  /** When the fault starts: a value of `cluster.now`, or an event. */
  readonly at: number | FaultTrigger;
  /**
   * Postpones a fault with `at: 0` to this step of its target, counting from 1 and across restarts. The steps are
   * the application's timers, tracked calls and their results, and checks of locks. At a step, `dropReply` lets the
   * tracked call fail with ECONNRESET.
   */
  readonly step?: number;
  /** The name of the step, such as `call of query` or `timer`. A replay warns if the name differs. */
  readonly stepName?: string;
  /**
   * Turns `killClient` into a deploy. With `stopFirst`, the successor starts `duration` ms after the old process has shut
   * down. With `startFirst`, it starts that long before the old process receives SIGTERM.
   */
  readonly deploy?: 'stopFirst' | 'startFirst';
  /** Turns `crashMember` or `partition` into an outage, which hits all the members in `targets` at once. */
  readonly outage?: boolean;
}

/** A fault point is one sort of step at one place in the application's code. */
export interface FaultPointCounts {
  readonly reached: number;
  /** The points at which every applicable fault was tried. A call without a place in the application never counts. */
  readonly tried: number;
}

/** An error of a callback that the SDK has caught, so that it did not fail the test. */
export interface CaughtError {
  /** The first error that was thrown at this place in the code. `seed`, `client` and `source` belong to it. */
  readonly error: unknown;
  readonly seed: number;
  readonly client: string;
  /** The callback, such as `the job "17" of the queue "mail"`. */
  readonly source: string;
  /** How many errors were thrown at this place. */
  readonly count: number;
}

/** What a call of `explore` has tested. The counts are sums over all seeds. */
export interface ExploreReport {
  readonly seeds: number;
  /** The seeds in which no fault hit while a client was at work, or a job that was due never started. */
  readonly untestedSeeds: number;
  /** How many faults of each kind had an effect. */
  readonly faults: Readonly<Record<FaultKind, number>>;
  /** How many deploys and failed calls there were. Present with the options `deploys` and `callFailures`. */
  readonly deploys?: number;
  readonly failedCalls?: number;
  /** How many outages there were. Present with the option `outages`. */
  readonly outages?: number;
  /** How often a lock, a semaphore or leadership went to another client than its previous holder. */
  readonly lockHandovers: number;
  /** How often a holder lost its lock instead of releasing it. The end of a `duration` is no loss. */
  readonly locksLost: number;
  /** Absent with `replay` or `stepFaults: false`. */
  readonly faultPoints?: FaultPointCounts;
  /** The errors of jobs, listeners and former lock holders, from up to 100 places. `explore` always sets it. */
  readonly caughtErrors?: readonly CaughtError[];
  /** The reasons why the runs may have tested too little. Each is also emitted as a process warning. */
  readonly warnings: readonly string[];
}

/** Options of `explore`. An unknown or invalid option is rejected with INVALID_ARGUMENT. */
export interface ExploreOptions
  extends Pick<TestClusterOptions, 'members' | 'startsAt' | 'virtualGlobals' | 'gracePeriod'> {
  /** How many seeds to run, counting from 1, or a list of seeds. At most 1,000,000. */
  readonly seeds: number | readonly number[];
  /** The kinds of faults to inject. Default: all. */
  readonly faults?: readonly FaultKind[];
  /** Adds deploys of the instances that listen for SIGTERM. It needs `virtualGlobals`. Default: false. */
  readonly deploys?: boolean;
  /**
   * Adds an outage of the whole cluster to every third seed, or to every seed if there are no other faults. It outlasts
   * the TTL, and some clients return late from it. Default: false.
   */
  readonly outages?: boolean;
  /** Lets tracked calls fail with ECONNRESET, before or after they take effect. It needs `stepFaults`. Default: false. */
  readonly callFailures?: boolean;
  /** Whether faults also start at the requests, replies and grants of clients, besides every few seconds. Default: true. */
  readonly eventFaults?: boolean;
  /**
   * Whether processes are also paused and killed at their timers, tracked calls and checks of locks. These faults depend
   * on the earlier seeds. Default: the value of `eventFaults`.
   */
  readonly stepFaults?: boolean;
  /** Injects exactly these faults instead of random ones. A `ScenarioError` prints the list. At most 10,000. */
  readonly replay?: readonly Fault[];
  /** Whether a failed seed runs again, up to 200 times, to find the faults that the failure needs. Default: true. */
  readonly shrink?: boolean;
  /** How long the scenario may run for one seed before it fails with TIME_LIMIT. Default: 10 minutes. */
  readonly timeLimit?: number;
}
