/**
 * A follower misses far more writes than the leader's log retains, and returns under load. It must receive a snapshot
 * and converge with the other members, without causing a change of leader or term.
 */
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { type Cluster, type ClusterMember, type Leadership, until, withCluster } from '../../harness/cluster.ts';
import { isNightly } from '../../harness/seed.ts';
import { percentile } from './figures.ts';
import { hasSubject, subject } from './subject.ts';

/** With few writes in flight, Quorate batches little, so a short run still appends hundreds of log entries. */
const { missedWrites, inFlight, valueBytes } =
  isNightly || subject === 'etcd'
    ? { missedWrites: 50_000, inFlight: 64, valueBytes: 128 }
    : { missedWrites: 2_400, inFlight: 4, valueBytes: 1_024 };
const keyCount = missedWrites / 10;
const loadEveryMs = 10;
const watchEveryMs = 50;
/** Two election timeouts: how long the leader retains log entries for an unresponsive follower. */
const keptForMs = 10_000;
const catchUpTimeoutMs = 60_000;
const testTimeoutMs = 240_000;

/**
 * Flags that compact the Raft log early. etcd always retains 5,000 entries. Quorate needs lower values because it can
 * batch all writes in flight into one entry: the missed writes can be as few as 600 entries.
 */
const trimEarly: Readonly<Record<typeof subject, readonly string[]>> = {
  etcd: ['--snapshot-count', '1000'],
  // A long election timeout rules out elections caused by a busy machine instead of the returning follower.
  quorate: ['--snapshot-count', '200', '--snapshot-catchup-entries', '200', '--election-timeout', '5000'],
};

/** The message that each program logs when it has installed a snapshot. */
const installed: Readonly<Record<typeof subject, RegExp>> = {
  etcd: /applied incoming snapshot|applied snapshot/,
  quorate: /snapshot installed/,
};

interface Absence {
  begin(member: ClusterMember): Promise<unknown>;
  end(member: ClusterMember): Promise<unknown>;
}

const absences: Readonly<Record<string, Absence>> = {
  'was killed': {
    begin(member) {
      member.kill();
      return member.exited();
    },
    end: (member) => member.start(),
  },
  'was paused': {
    begin: async (member) => member.pause(),
    end: async (member) => member.resume(),
  },
};

describe.runIf(hasSubject())(`${subject}: a follower that missed ${missedWrites} writes`, () => {
  it.each(Object.keys(absences))('catches up by snapshot after it %s', { timeout: testTimeoutMs }, async (how) => {
    const absence = absences[how];
    if (absence === undefined) throw new Error(`no such absence: ${how}`);
    await withCluster({ program: subject, extraArgs: trimEarly[subject] }, (cluster) =>
      passByAndReturn(cluster, absence),
    );
  });
});

async function passByAndReturn(cluster: Cluster, absence: Absence): Promise<void> {
  const before = await cluster.untilSettled();
  const [laggard] = before.followers;
  if (laggard === undefined) throw new Error('a cluster of three has followers');
  await writeMany(before.leader, 1);
  const watch = new LeaderWatch(before);
  await absence.begin(laggard);
  await delay(keptForMs);
  await writeMany(before.leader, missedWrites);

  const load = new SteadyLoad(before.leader);
  await until('the load to flow', catchUpTimeoutMs, async () => (load.latencies.length > 100 ? true : undefined));
  const latenciesBefore = load.latencies.length;
  const logBefore = await installationsIn(laggard);
  const returnedMs = performance.now();
  await absence.end(laggard);
  await until('the follower to catch up', catchUpTimeoutMs, () => hasCaughtUp(laggard, load.acknowledgedRevision));
  const catchUpMs = performance.now() - returnedMs;
  await load.stop();

  const { hashes, revision } = await cluster.hashes();
  const after = await cluster.untilSettled();
  console.log(
    `${subject}: caught up in ${catchUpMs.toFixed(0)} ms; p99 of writes ` +
      `${percentile(load.latencies.slice(0, latenciesBefore), 0.99).toFixed(1)} ms before, ` +
      `${percentile(load.latencies.slice(latenciesBefore), 0.99).toFixed(1)} ms during`,
  );
  expect(new Set(Object.values(hashes)).size, `hashes at ${revision}: ${JSON.stringify(hashes)}`).toBe(1);
  expect(await watch.stop()).toEqual([]);
  expect([after.leader.name, after.term]).toEqual([before.leader.name, before.term]);
  expect(load.failures).toEqual([]);
  expect(await installationsIn(laggard)).toBeGreaterThan(logBefore);
}

async function hasCaughtUp(member: ClusterMember, revision: number): Promise<true | undefined> {
  const status = await member.status();
  return status !== undefined && status.revision >= revision ? true : undefined;
}

async function installationsIn({ spec }: ClusterMember): Promise<number> {
  const lines = (await readFile(spec.logFile, 'utf8')).split('\n');
  return lines.filter((line) => installed[subject].test(line)).length;
}

async function writeMany({ client }: ClusterMember, count: number): Promise<void> {
  const value = 'x'.repeat(valueBytes);
  let sent = 0;
  await Promise.all(
    Array.from({ length: inFlight }, async () => {
      while (sent < count) {
        sent += 1;
        await client.put(`missed/${sent % keyCount}`, `${sent}${value}`);
      }
    }),
  );
}

/** Sends sequential writes with short pauses, and records their latencies. */
class SteadyLoad {
  readonly latencies: number[] = [];
  readonly failures: string[] = [];
  acknowledgedRevision = 0;
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(member: ClusterMember) {
    this.#running = this.#run(member);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run({ client }: ClusterMember): Promise<void> {
    while (!this.#isStopped) {
      const startMs = performance.now();
      try {
        const { revision } = await client.put('load', String(startMs));
        this.acknowledgedRevision = revision;
        this.latencies.push(performance.now() - startMs);
      } catch (error) {
        this.failures.push(String(error));
      }
      await delay(loadEveryMs);
    }
  }
}

/** Polls the two members that stay up, and records any change of leader or term. */
class LeaderWatch {
  readonly #changes: string[] = [];
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor({ leader, followers, term }: Leadership) {
    this.#running = this.#run([leader, ...followers.slice(1)], term);
  }

  /** Stops polling and returns the changes seen. */
  async stop(): Promise<readonly string[]> {
    this.#isStopped = true;
    await this.#running;
    return this.#changes;
  }

  async #run(members: readonly ClusterMember[], term: number): Promise<void> {
    const leader = (await members[0]?.status())?.leader;
    while (!this.#isStopped) {
      for (const member of members) {
        const status = await member.status();
        if (status === undefined || (status.leader === leader && status.term === term)) continue;
        this.#changes.push(`${member.name}: leader ${status.leader} in term ${status.term}, not ${leader} in ${term}`);
      }
      await delay(watchEveryMs);
    }
  }
}
