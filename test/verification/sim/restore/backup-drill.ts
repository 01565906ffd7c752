/** Takes a backup of a cluster with expiring locks, restores it, and measures when the restored locks end. */
import type { Random } from '../../../../server/lib/random.ts';
import { PeerNetwork } from '../../../../testing/peer-network.ts';
import { chance, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { acquire, lockNames } from '../../../server/state/grant-commands.ts';
import { describeError, type World } from '../world/world.ts';
import { type MemberDeps, RestoredMember } from './member.ts';

const DURATIONS_MS = [300, 2_000, 6_000, 15_000] as const;
const NAMES = lockNames(6);
const POLL_MS = 2;
/** Each restart of the member may lose a second of cluster time. The rest covers the ticks and syncs around a duration. */
const LATE_MS = { perRestart: 1_000, always: 150 } as const;
const PROGRESS_MS_MAX = 30_000;

type Running = NonNullable<RestoredMember['running']>;

interface Lock {
  readonly token: number;
  readonly durationMs: number;
  /** A time before the start of the duration. */
  readonly sentMs: number;
}

export class BackupDrill {
  readonly counts = { 'restored locks expired': 0, 'restored locks extended': 0, 'restored locks released': 0 };
  readonly #world: World;
  readonly #random: Random;
  /** The locks by name, which is also their owner ID. */
  readonly #locks = new Map<string, Lock>();
  #members: readonly RestoredMember[];
  #lastToken = 0;
  /** The lateness that the restored member's downtime explains. */
  #excusedMs: number = LATE_MS.always;

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.plan.seed, 'backup drill');
    this.#members = this.#newCluster([1n, 2n, 3n]);
  }

  async run(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.start()));
    for (const name of NAMES) await this.#acquire(name);
    for (let step = this.#random.below(4); step > 0; step -= 1) {
      await this.#world.sleep(this.#random.below(2_000));
      if (chance(this.#random, 0.3)) await this.#restartLeader();
      await this.#extend(pick(this.#random, NAMES));
    }
    const backup = await pick(this.#random, this.#members).backUp();
    const { nowMs } = this.#world.time;
    for (const [name, lock] of this.#locks) if (lock.sentMs + lock.durationMs <= nowMs) this.#locks.delete(name);
    // The backup lacks this lock, but the restored cluster must not issue its token again.
    await this.#acquire('later');
    this.#locks.delete('later');
    for (const member of this.#members) member.kill();
    await this.#world.sleep(pick(this.#random, [0, 3_600_000]));
    await this.#restore(backup);
    await Promise.all([this.#useRestored(), ...[...this.#locks.keys()].map((name) => this.#awaitEnd(name))]);
    for (const name of [...this.#locks.keys(), 'later']) await this.#acquire(name);
  }

  #newCluster(voters: readonly bigint[]): readonly RestoredMember[] {
    const world = this.#world;
    const deps: MemberDeps = {
      world,
      voters,
      peers: new PeerNetwork(world.time, world.plan.seed, { add: (line) => world.trace.line(line) }),
      isLost: () => false,
      onFatal: ({ id }, { error }) => world.report('backup-stop', `m${id} stopped: ${describeError(error)}`),
    };
    return voters.map((id) => new RestoredMember(id, deps));
  }

  /** An extension after the backup would be lost, so each duration must start again in the restored cluster. */
  async #restore(backup: Buffer): Promise<void> {
    this.#members = this.#newCluster([4n]);
    for (const member of this.#members) await member.restore(backup);
    const sentMs = this.#world.time.nowMs;
    for (const [name, lock] of this.#locks) this.#locks.set(name, { ...lock, sentMs });
    await this.#whileDown(() => Promise.all(this.#members.map((member) => member.start())));
  }

  async #useRestored(): Promise<void> {
    await this.#world.sleep(this.#random.below(1_500));
    if (chance(this.#random, 0.5)) {
      this.#excusedMs += LATE_MS.perRestart;
      await this.#whileDown(() => this.#restartLeader());
    }
    const [extended, released] = [...this.#locks].filter(([, lock]) => this.#remainingMs(lock) > 500);
    if (extended !== undefined) {
      if (await this.#extend(extended[0])) this.counts['restored locks extended'] += 1;
      else this.#world.report('backup-owner', `the owner of ${extended[0]} cannot extend it`);
    }
    if (released === undefined) return;
    const [name] = released;
    this.#locks.delete(name);
    const command = { kind: 'grantReleaseOwned', name, owner: name } as const;
    if ((await this.#onLeader(({ grants }) => grants.release(command))).released)
      this.counts['restored locks released'] += 1;
    else this.#world.report('backup-owner', `the owner of ${name} cannot release it`);
  }

  async #awaitEnd(name: string): Promise<void> {
    for (let lock = this.#locks.get(name); lock !== undefined; lock = this.#locks.get(name)) {
      const leftMs = this.#remainingMs(lock);
      const grants = this.#leader?.running?.node.machine.grants;
      if (grants?.isCurrent(name, lock.token) === false) {
        if (leftMs > 0) this.#world.report('backup-early', `${name} ends ${Math.round(leftMs)} ms early`);
        this.counts['restored locks expired'] += 1;
        return;
      }
      if (grants !== undefined && -leftMs > this.#excusedMs)
        return this.#world.report('backup-late', `${name} is still held ${Math.round(-leftMs)} ms after its duration`);
      await this.#world.sleep(Math.min(Math.max(POLL_MS, leftMs - POLL_MS), 50));
    }
  }

  async #acquire(name: string): Promise<void> {
    const durationMs = pick(this.#random, DURATIONS_MS);
    const sentMs = this.#world.time.nowMs;
    const command = acquire(`${name} ${sentMs}`, 0n, { names: [name], owner: name, durationMs, mayWait: false });
    const { token } = await this.#onLeader(({ grants }) => grants.acquire(command));
    if (token <= this.#lastToken) this.#world.report('backup-token', `token ${token} follows ${this.#lastToken}`);
    this.#lastToken = token;
    this.#locks.set(name, { token, durationMs, sentMs });
  }

  /** Resolves with whether the owner held the lock. */
  async #extend(name: string): Promise<boolean> {
    const before = this.#locks.get(name);
    if (before === undefined) return false;
    const durationMs = Math.max(before.durationMs, pick(this.#random, DURATIONS_MS));
    const sentMs = this.#world.time.nowMs;
    const command = { kind: 'grantExtend', name, owner: name, durationMs } as const;
    const { token } = await this.#onLeader(({ grants }) => grants.acquire(command));
    if (token > 0) this.#locks.set(name, { token, durationMs, sentMs });
    return token > 0;
  }

  async #restartLeader(): Promise<void> {
    const leader = this.#leader;
    leader?.kill();
    await this.#world.sleep(this.#random.below(3_000));
    await leader?.start();
  }

  /** Runs `start`, waits for a leader, and excuses the time that both have taken. */
  async #whileDown(start: () => Promise<unknown>): Promise<void> {
    const [fromMs, excusedMs] = [this.#world.time.nowMs, this.#excusedMs];
    this.#excusedMs = Infinity;
    await start();
    await this.#onLeader(async () => undefined);
    this.#excusedMs = excusedMs + this.#world.time.nowMs - fromMs;
  }

  /** Repeats an idempotent call until a leader responds. */
  async #onLeader<Result>(call: (leader: Running) => Promise<Result>): Promise<Result> {
    const { time, report } = this.#world;
    const timer = time.after(PROGRESS_MS_MAX, () => report('backup-progress', 'no leader responds'));
    for (;;) {
      const leader = this.#leader?.running;
      const [reply] = await Promise.allSettled(leader === undefined ? [] : [call(leader)]);
      if (reply?.status === 'fulfilled') {
        timer.cancel();
        return reply.value;
      }
      await this.#world.sleep(10);
    }
  }

  #remainingMs({ sentMs, durationMs }: Lock): number {
    return sentMs + durationMs - this.#world.time.nowMs;
  }

  get #leader(): RestoredMember | undefined {
    return this.#members.find(({ running }) => running?.node.core.role === 'leader');
  }
}
