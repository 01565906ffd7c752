/**
 * The clients that run during every step. One long-lived client writes a new key every 50 ms and holds a mutex. A second
 * one keeps trying to take that mutex. Every second, a new client connects and writes.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect, type ConnectOptions, type Grant } from '../../../client/index.ts';

const WRITE_PAUSE_MS = 50;
const RIVAL_PAUSE_MS = 250;
const NEW_CLIENT_PAUSE_MS = 1_000;
const RECOVERY_MS_MAX = 120_000;
/** The members do not stop at the same instant, so a new client may still write this long into an outage. */
const OUTAGE_ONSET_MS = 2_000;
const PREFIX = 'workload/';

export interface WorkloadReport {
  readonly acknowledged: number;
  /** Failed calls of the long-lived clients, and lost locks. */
  readonly failures: readonly string[];
  /** The longest time without an acknowledged write of the long-lived client. */
  readonly gapMs: number;
  /**
   * The longest time for which the long-lived client could not write although a new client could. A time below
   * OUTAGE_ONSET_MS may be reported as 0.
   */
  readonly lagMs: number;
  /** Lost writes, and violations of mutual exclusion. */
  readonly violations: readonly string[];
}

export class Workload {
  /** While true, the clients start no call. */
  isPaused = false;
  readonly #connect: () => Promise<Client>;
  readonly #holder: Client;
  readonly #rival: Client;
  readonly #stopping = new AbortController();
  readonly #loops: readonly Promise<void>[];
  /** The numbers of the acknowledged keys that must exist. */
  #acknowledged: number[] = [];
  #next = 0;
  #lock: Grant | undefined;
  #token = 0n;
  #period = newPeriod();

  private constructor(open: () => Promise<Client>, holder: Client, rival: Client) {
    this.#connect = open;
    this.#holder = holder;
    this.#rival = rival;
    this.#loops = [
      this.#repeat(WRITE_PAUSE_MS, () => this.#write()),
      this.#repeat(RIVAL_PAUSE_MS, () => this.#hold()),
      this.#repeat(RIVAL_PAUSE_MS, () => this.#contend()),
      this.#repeat(NEW_CLIENT_PAUSE_MS, () => this.#writeWithNewClient()),
    ];
  }

  static async start(endpoint: string, options: ConnectOptions, log: (text: string) => void): Promise<Workload> {
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const open = (connectTimeout = 1_000): Promise<Client> => connect(endpoint, { ...options, logger, connectTimeout });
    const holder = await open(RECOVERY_MS_MAX);
    void logStatus(holder, log);
    return new Workload(open, holder, await open(RECOVERY_MS_MAX));
  }

  /** The number of the last acknowledged key. A backup that starts now contains the keys up to it. */
  get position(): number {
    return this.#acknowledged.at(-1) ?? 0;
  }

  /** Stops expecting the keys after `position` that have been written so far, because a restore discards them. */
  discardAfter(position: number): void {
    this.#acknowledged = this.#acknowledged.filter((number) => number <= position);
  }

  /** Waits until the long-lived client writes and holds the lock, then reports on the time since the last report. */
  async report(): Promise<WorkloadReport> {
    const { writes, newClientWrites, failures, violations, startMs } = this.#period;
    const fromMs = performance.now();
    while ((writes.at(-1) ?? 0) < fromMs || this.#lock?.state !== 'held') {
      if (performance.now() > fromMs + RECOVERY_MS_MAX)
        throw new Error(`the client did not recover: ${failures.at(-1)}`);
      await delay(WRITE_PAUSE_MS);
    }
    this.#period = newPeriod();
    const expected = [...this.#acknowledged];
    const stored = new Set<string>();
    for await (const { key } of this.#holder.kv.scan({ prefix: PREFIX }, { keysOnly: true, timeout: RECOVERY_MS_MAX }))
      stored.add(Buffer.from(key).toString());
    const lost = expected.filter((number) => !stored.has(`${PREFIX}${number}`));
    if (lost.length > 0) violations.push(`${lost.length} acknowledged writes are lost, the first is ${lost[0]}`);
    const lags = newClientWrites
      .filter((ms) => !writes.some((each) => each <= ms && each > ms - OUTAGE_ONSET_MS))
      .map((ms) => (writes.find((each) => each >= ms) ?? ms) - ms);
    return {
      acknowledged: expected.length,
      failures,
      gapMs: Math.max(...writes.map((ms, index) => ms - (writes[index - 1] ?? startMs))),
      lagMs: Math.max(0, ...lags),
      violations,
    };
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([...this.#loops, this.#holder.close(), this.#rival.close()]);
  }

  async #repeat(pauseMs: number, action: () => Promise<void>): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      if (!this.isPaused) await action().catch((error: unknown) => this.#period.failures.push(String(error)));
      await delay(pauseMs);
    }
  }

  async #write(): Promise<void> {
    const number = (this.#next += 1);
    await this.#holder.kv.put(`${PREFIX}${number}`, 'value');
    this.#acknowledged.push(number);
    this.#period.writes.push(performance.now());
  }

  async #hold(): Promise<void> {
    if (this.#lock !== undefined) {
      if (this.#lock.state !== 'lost') return;
      this.#period.failures.push('the lock was lost');
      this.#lock = undefined;
    }
    this.#lock = await this.#holder.mutex('workload').acquire({ signal: this.#stopping.signal });
    const token = BigInt(this.#lock.token);
    if (token <= this.#token) this.#period.violations.push(`the fencing token ${token} follows ${this.#token}`);
    this.#token = token;
  }

  async #contend(): Promise<void> {
    const lock = await this.#rival.mutex('workload').tryAcquire({ signal: this.#stopping.signal });
    if (lock === null) return;
    if (lock.state === 'held' && this.#lock?.state === 'held') this.#period.violations.push('the lock has two holders');
    await lock.release();
  }

  /** A failure is expected during an outage, and is not recorded. */
  async #writeWithNewClient(): Promise<void> {
    const client = await this.#connect().catch(() => undefined);
    const written = await client?.kv.put('new-client', 'value', { timeout: 1_000 }).catch(() => undefined);
    if (written !== undefined) this.#period.newClientWrites.push(performance.now());
    await client?.close({ timeout: 0 });
  }
}

/** Logs the client's connection events until it closes, which shows where a gap in its writes came from. */
async function logStatus(client: Client, log: (text: string) => void): Promise<void> {
  for await (const status of client.status()) log(`${new Date().toISOString()} client: ${JSON.stringify(status)}\n`);
}

function newPeriod() {
  return {
    startMs: performance.now(),
    writes: [] as number[],
    newClientWrites: [] as number[],
    failures: [] as string[],
    violations: [] as string[],
  };
}
