/** The `outbox` benchmark: jobs that commit with a PostgreSQL transaction. All servers sync each write. */
import { Clients, CONSUMERS } from '../queues/clients.ts';
import { CONNECTIONS } from '../queues/commits.ts';
import { CONCURRENCY } from '../queues/driver.ts';
import { installPeers, PEER_PACKAGES } from '../queues/peer-packages.ts';
import {
  type Cleanups,
  measureInTurns,
  peerLines,
  rateCells,
  type Row,
  startPostgres,
  withCleanups,
} from '../queues/run.ts';
import { aligned } from '../report.ts';
import { backlogReport } from './backlog.ts';
import { latencyReport } from './latency.ts';
import { GROUPS } from './loads.ts';
import { startTestbed } from './testbed.ts';

export const OUTBOX_SYSTEMS = ['quorate-1', 'graphile-worker', 'pg-boss'] as const;
export const OUTBOX_PARTS = ['commit', 'backlog', 'latency'] as const;
type System = (typeof OUTBOX_SYSTEMS)[number];

const PEER_RATIO_MIN = 1;

export interface Settings {
  /** The systems of the part `commit`. */
  readonly systems: readonly System[];
  readonly parts: readonly (typeof OUTBOX_PARTS)[number][];
  readonly rounds: number;
  /** The transactions of one round of `commit`. */
  readonly jobs: number;
  /** The size of the backlog. */
  readonly rows: number;
  /** How long the relay is idle, and how long it then gets lone rows. */
  readonly seconds: number;
  /** Node.js flags for Quorate's member, relay and clients. */
  readonly nodeArgs: readonly string[];
}

export async function runOutbox(settings: Settings): Promise<void> {
  const { parts, seconds, nodeArgs } = settings;
  console.log(`Node.js ${process.versions.node}`);
  const reports = {
    commit: () => withCleanups((cleanups) => commitReport(settings, cleanups)),
    backlog: () => backlogReport(settings),
    latency: () => withCleanups(async (cleanups) => latencyReport(await startTestbed(nodeArgs, cleanups), seconds)),
  };
  for (const part of parts) console.log(`\n${await reports[part]()}\n`);
}

async function commitReport({ systems, jobs, rounds, nodeArgs }: Settings, cleanups: Cleanups): Promise<string> {
  if (systems.some((system) => system !== 'quorate-1')) {
    await installPeers();
    console.log(PEER_PACKAGES.join(', '));
  }
  const rows = [];
  for (const system of systems) rows.push(await startRow(system, nodeArgs, cleanups));
  const results = await measureInTurns(rows, rounds, ({ clients, groups }) => clients.commit(jobs, groups));
  return [
    `${CONNECTIONS} connections commit ${jobs} orders with a job each, and ${CONSUMERS} consumer processes with a concurrency of ${CONCURRENCY} run the jobs; medians`,
    aligned([['system', 'groups', 'jobs/s', 'min-max'], ...results.map(rateCells)]),
    ...peerLines(results, 'quorate-1', PEER_RATIO_MIN),
  ].join('\n');
}

async function startRow(system: System, nodeArgs: readonly string[], cleanups: Cleanups): Promise<Row> {
  const start = async (clients: Clients, database: string): Promise<Row> => {
    cleanups.push(() => clients.end());
    const [producer, ...consumers] = await clients.connect();
    await clients.connectDatabase(database);
    console.log(`${system} PIDs: producer ${producer}, consumers ${consumers.join(' ')}`);
    return { system, clients, groups: GROUPS };
  };
  if (system !== 'quorate-1') {
    const postgres = await startPostgres(cleanups);
    return start(new Clients(system, postgres, []), postgres.endpoint);
  }
  const { member, database, relay } = await startTestbed(nodeArgs, cleanups);
  await relay.call({ kind: 'relay' });
  return start(new Clients('quorate', member, nodeArgs), database);
}
