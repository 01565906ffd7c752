/** The `failover` benchmark: the write gap after the leader fails, and the time from a holder's crash to the next grant. */
import { setTimeout as delay } from 'node:timers/promises';
import { mannWhitneyZ, spreadOf } from '../../integration/e2e/figures.ts';
import { settleTimeoutMs, until } from '../../harness/cluster.ts';
import { ClientLoad } from './client-load.ts';
import { openClient, openSdkWriter, openWriter } from './clients.ts';
import { type Contender, type LockSettings, type Server, TTL_SECONDS } from './contender.ts';
import { invalidResult } from './lineup.ts';
import { aligned } from './report.ts';
import { PROBE_INTERVAL_MS, WriteProbe } from './write-probe.ts';

/** The durations of all rounds in ms, by row title. */
type Samples = Map<string, readonly number[]>;
type Fault = 'SIGKILL' | 'SIGSTOP' | 'SIGTERM';

/** ZooKeeper and the SDK detect a frozen leader by fixed timeouts of several seconds, so they get fewer rounds. */
const SLOW_ROUNDS_MAX = 3;
/** Each fault is delayed by a random part of this time, so that it has no fixed phase to the heartbeats. */
const JITTER_MS = 200;
/** Equal builds exceed this score of the rank test in one run of 100. */
const SLOWER_Z = 2.33;
/** All three clients send three keepalives per TTL. */
const KEEPALIVE_MS = (TTL_SECONDS * 1_000) / 3;
const WITH_OPTION = 'quorate, releaseOnDisconnect';

/** Sends `fault` to the leader of each contender in turn, and reports the write gaps. */
export async function leaderReport(contenders: readonly Contender[], fault: Fault, rounds: number): Promise<string> {
  const gaps: Samples = new Map();
  for (let round = 0; round < rounds; round += 1) {
    const includesSlow = fault !== 'SIGSTOP' || round < SLOW_ROUNDS_MAX;
    for (const contender of round % 2 === 0 ? contenders : contenders.toReversed()) {
      const { program } = contender.target;
      if (program === 'zookeeper' && !includesSlow) continue;
      const measured = await failLeader(contender, fault, program === 'quorate' && includesSlow);
      for (const [row, ms] of measured) gaps.set(row, [...(gaps.get(row) ?? []), ms]);
    }
  }
  const title = `write gap after ${fault} of the leader`;
  return [
    tableOf(title, gaps),
    `The probe writes every ${PROBE_INTERVAL_MS} ms, so no gap can be shorter.`,
    ...(fault === 'SIGKILL' ? ratioVerdict(title, gaps, 'quorate', 'zookeeper', 1 / 2) : []),
    ...(fault === 'SIGKILL' ? ratioVerdict(title, gaps, 'quorate', 'etcd', 1 / 3) : []),
    ...baselineVerdict(title, gaps),
  ].join('\n');
}

/** Returns the gap at the followers and, with `probesSdk`, of an SDK client that has all endpoints. Restarts the leader. */
async function failLeader(contender: Contender, fault: Fault, probesSdk: boolean): Promise<Map<string, number>> {
  const { name, target } = contender;
  const [leader, ...followers] = await serversOf(contender);
  const writers = await Promise.all(followers.map(({ endpoint }) => openWriter({ ...target, endpoint })));
  const probes = new Map([[name, new WriteProbe(writers)]]);
  const untilServed = (since: number): Promise<true> =>
    until(`${name} to accept writes`, settleTimeoutMs, async () =>
      [...probes.values()].every((probe) => probe.isServedSince(since)) ? true : undefined,
    );
  let gaps: Map<string, number>;
  try {
    if (probesSdk) {
      const endpoints = [leader, ...followers].map(({ endpoint }) => endpoint);
      probes.set(`${name}, SDK`, new WriteProbe([await openSdkWriter(target, endpoints)]));
    }
    await untilServed(performance.now());
    await delay(Math.random() * JITTER_MS);
    if ((await serversOf(contender))[0].endpoint !== leader.endpoint) throw invalidResult(name, 'the leader changed');
    const faultAt = performance.now();
    // After SIGTERM, the gap can begin at any time until the process exits.
    if (fault === 'SIGTERM') await leader.process.stop();
    else leader.process.signal(fault);
    await untilServed(performance.now());
    gaps = new Map([...probes].map(([row, probe]) => [row, probe.longestGapSince(faultAt)]));
  } finally {
    leader.process.signal('SIGKILL');
    for (const probe of probes.values()) await probe.stop();
  }
  await leader.process.exited;
  await leader.restart();
  // A server that is still starting would take CPU time from the next contender.
  await serversOf(contender);
  return gaps;
}

/** Kills `rounds` lock holders of each contender, and reports the times until the waiter has the lock. */
export async function holderReport(contenders: readonly Contender[], rounds: number): Promise<string> {
  const settings = { ttlSeconds: TTL_SECONDS, usesLockService: true };
  const times: Samples = new Map();
  for (const contender of contenders) {
    times.set(contender.name, await killHolders(contender, settings, rounds));
    if (contender.isSubject)
      times.set(WITH_OPTION, await killHolders(contender, { ...settings, releaseOnDisconnect: true }, rounds));
  }
  const title = `SIGKILL of a holder to the next grant, TTL ${TTL_SECONDS} s`;
  return [tableOf(title, times), ...ratioVerdict(title, times, WITH_OPTION, 'quorate', 1 / 10)].join('\n');
}

/** Each holder is a process with its own lock. The kills are spread evenly over the keepalive interval. */
async function killHolders(contender: Contender, settings: LockSettings, count: number): Promise<readonly number[]> {
  const [{ endpoint }] = await serversOf(contender);
  const target = { ...contender.target, endpoint, sessionTimeoutMs: settings.ttlSeconds * 1_000 };
  const waiter = await openClient(target);
  const holders = await Promise.all(
    Array.from({ length: count }, (_, index) =>
      ClientLoad.start(target, { operation: 'lock', clients: 1, callers: 1, sharedName: `held-${index}` }),
    ),
  );
  const times = await Promise.all(
    holders.map(async (holder, index) => {
      await holder.acquire(settings, { releases: false });
      let killedAt = Infinity;
      const kill = (): void => {
        killedAt = performance.now();
        holder.kill();
      };
      setTimeout(kill, (KEEPALIVE_MS * (index + 0.5)) / count);
      const release = await waiter.lock(`held-${index}`, settings);
      const ms = performance.now() - killedAt;
      if (ms < 0) throw invalidResult(contender.name, 'a lock was granted while its holder was alive');
      await release();
      return ms;
    }),
  );
  await waiter.close();
  return times;
}

async function serversOf({ name, servers }: Contender): Promise<readonly [Server, ...Server[]]> {
  const [leader, ...followers] = (await servers?.()) ?? [];
  if (leader === undefined) throw new Error(`${name} is not replicated`);
  return [leader, ...followers];
}

function tableOf(title: string, samples: Samples): string {
  const rows = [...samples].map(([row, values]) => {
    const { median, min, max, count } = spreadOf(values);
    return [row, ...[median, min, max, count].map((value) => value.toFixed(0))];
  });
  return aligned([[title, 'median ms', 'min ms', 'max ms', 'rounds'], ...rows]);
}

/** Compares the medians of two rows. Returns no line unless both were measured. */
function ratioVerdict(title: string, samples: Samples, row: string, base: string, ratioMax: number): readonly string[] {
  const [ours, theirs] = [samples.get(row), samples.get(base)];
  if (ours === undefined || theirs === undefined) return [];
  const ratio = spreadOf(ours).median / spreadOf(theirs).median;
  const verdict = ratio <= ratioMax ? 'reached' : 'MISSED ';
  return [`${verdict}  ${title}, ${row} / ${base}: at most ${ratioMax.toFixed(2)}: ${ratio.toFixed(3)}`];
}

/** Election timeouts are random, so a rank test compares the builds. It needs at least eight rounds. */
function baselineVerdict(title: string, samples: Samples): readonly string[] {
  const [ours, baseline] = [samples.get('quorate'), samples.get('baseline')];
  if (ours === undefined || baseline === undefined || ours.length < 8) return [];
  const z = mannWhitneyZ(ours, baseline);
  const verdict = z <= SLOWER_Z ? 'reached' : 'MISSED ';
  return [`${verdict}  ${title}, not above the baseline: Mann-Whitney z at most ${SLOWER_Z}: ${z.toFixed(2)}`];
}
