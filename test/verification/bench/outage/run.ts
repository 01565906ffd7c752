/** The `outage` benchmark: the locks, jobs and partitions that outlast an outage of more than their TTL. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from 'quorate';
import { importSdk } from '../clients.ts';
import { TTL_SECONDS } from '../contender.ts';
import { SILENT } from '../failures/application.ts';
import { aligned, verdict } from '../report.ts';
import { deploy, type Victims } from './deployment.ts';
import { etcdLocks, quorateLocks, zooKeeperLocks } from './lock-clients.ts';
import { type LockCounts, LOCKS, Locks } from './locks.ts';
import { JOB_KINDS, JOBS_PER_KIND, PARTITIONS, type WorkCounts, Workers } from './workers.ts';

const TTL_MS = TTL_SECONDS * 1_000;
const GRACE_MS = 120_000;
/** Early jobs finish this long after the outage begins, and late jobs this long before it ends. */
const JOB_MARGIN_MS = 1_000;

const OUTAGES = {
  'down-15': { victims: 'members', ms: 15_000 },
  'down-60': { victims: 'members', ms: 60_000 },
  balancer: { victims: 'balancer', ms: 15_000 },
  quorum: { victims: 'followers', ms: 15_000 },
} satisfies Record<string, { victims: Victims; ms: number }>;

type Part = keyof typeof OUTAGES;
export const OUTAGE_PARTS = Object.keys(OUTAGES) as readonly Part[];
export const OUTAGE_SYSTEMS = ['quorate', 'quorate-grace', 'quorate-both', 'etcd', 'zookeeper'] as const;
type System = (typeof OUTAGE_SYSTEMS)[number];

const LOCK_OPTIONS = {
  quorate: {},
  'quorate-grace': { outageGrace: GRACE_MS },
  'quorate-both': { outageGrace: GRACE_MS, releaseOnDisconnect: true },
} as const;

interface Row extends LockCounts, Partial<WorkCounts> {
  readonly part: Part;
  readonly system: System;
}

const COLUMNS = [
  'part',
  'system',
  'lost',
  'reported',
  'unconfirmed',
  'taken',
  ...JOB_KINDS,
  'moved',
  'interrupted',
] as const;

export async function runOutages(systems: readonly System[], parts: readonly Part[]): Promise<void> {
  console.log(
    `Of ${LOCKS} locks: lost, which is reported by the holder, unconfirmed by the cluster, or taken by a rival`,
  );
  console.log(`Of ${JOBS_PER_KIND} jobs each: early, late and spanning jobs that ran twice`);
  console.log(`Of ${PARTITIONS} partitions: moved to another worker, and interrupted`);
  for (const part of parts) {
    const results = await Promise.all(
      systems.map((system) =>
        measure(system, part).catch((error: unknown) => {
          console.error(`${part}, ${system}: invalid result:`, error);
          process.exitCode = 1;
        }),
      ),
    );
    const rows = results.filter((row) => row !== undefined);
    console.log(`\n${aligned([COLUMNS, ...rows.map((row) => COLUMNS.map((name) => String(row[name] ?? '-')))])}`);
    for (const line of rows.flatMap(verdictsOf)) console.log(line);
  }
}

async function measure(system: System, part: Part): Promise<Row> {
  const { victims, ms } = OUTAGES[part];
  const isQuorate = system !== 'etcd' && system !== 'zookeeper';
  const program = isQuorate ? 'quorate' : system;
  const options = isQuorate ? LOCK_OPTIONS[system] : {};
  const deployment = await deploy(program, victims);
  const { endpoints } = deployment;
  const connect = async (): Promise<Client> =>
    (await importSdk({})).connect(endpoints, { logger: SILENT, connectTimeout: 30_000 });
  const lockClients = {
    quorate: async () => quorateLocks(await connect(), options),
    etcd: async () => etcdLocks(endpoints),
    zookeeper: () => zooKeeperLocks(endpoints),
  };
  const [locks, workers] = [new Locks(), program === 'quorate' ? new Workers() : undefined];
  try {
    await locks.start(lockClients[program]);
    await workers?.start(connect, options);
    // Every lease is renewed at least once.
    await delay(TTL_MS / 2);
    await deployment.interrupt(async () => {
      await delay(JOB_MARGIN_MS);
      workers?.finish('early');
      await delay(ms - 2 * JOB_MARGIN_MS);
      workers?.finish('late');
      await delay(JOB_MARGIN_MS);
    });
    // A new leader restarts every TTL, so an abandoned lease expires only in the second of these periods.
    await delay(TTL_MS);
    workers?.finish('spanning');
    await delay(TTL_MS / 2);
    return { part, system, ...(await workers?.count()), ...(await locks.count()) };
  } finally {
    await Promise.all([locks.close(), workers?.close()]);
    await deployment.end();
  }
}

function verdictsOf(row: Row): readonly string[] {
  const check = (zeros: readonly (keyof Row)[], text: string): readonly string[] => [
    verdict(
      zeros.every((name) => row[name] === 0),
      `${row.part}, ${row.system}: ${text}`,
    ),
  ];
  if (row.system === 'quorate-grace' || row.system === 'quorate-both')
    return check(['lost', ...JOB_KINDS, 'moved', 'interrupted'], 'no lost lock, repeated job or interrupted partition');
  if (row.system === 'quorate' && OUTAGES[row.part].victims === 'members')
    return check(['early', 'moved'], 'no repeated early job or moved partition');
  return [];
}
