/**
 * npm run bench -- unary [--seconds 5] [--rounds 3] [--only quorate|etcd] [--operation put|get]
 *                        [--in-flight 1|64|1024] [--beside 6] [--profile FOLDER]
 * npm run bench -- watch [--rounds 3] [--only quorate|etcd] [--profile FOLDER]
 * npm run bench -- lease [--seconds 5] [--rounds 3] [--only quorate|etcd] [--profile FOLDER]
 * npm run bench -- sdk [--seconds 0.7] [--rounds 11] [--only quorate|etcd] [--operation put|get]
 *                      [--in-flight 1|64|512] [--profile FOLDER]
 * npm run bench -- lock [--seconds 1] [--rounds 7] [--only quorate|etcd]
 * npm run bench -- restart [--rounds 3] [--only quorate|etcd] [--keys 1000000] [--profile FOLDER]
 * npm run bench -- backup [--rounds 3] [--only quorate|etcd] [--keys 100000]
 * npm run bench -- wan [--rounds 1]
 * npm run bench -- counting
 * npm run bench -- tls|auth [--seconds 0.7] [--rounds 11] [--operation put|get] [--in-flight 1|64|512] [--profile FOLDER]
 *
 * Prints the results and exits with 0, or with 1 if a result would be invalid. With --profile, every Quorate process
 * writes a .cpuprofile for DevTools to FOLDER. The file name contains the PID, and the leader's PID is printed.
 */
import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { type Program, requirePeer } from '../harness/etcd.js';
import { runAuth } from './auth.js';
import { runBackups } from './backup.js';
import { withBusyProcesses } from './busy-processes.js';
import type { Operation } from './contender.js';
import { countingReport } from './counting.js';
import { runLeases } from './lease.js';
import { runLocks } from './lock.js';
import { lockReportOf } from './lock-report.js';
import { runRestarts } from './restart.js';
import { leaseTableOf, tableOf, watchTablesOf } from './report.js';
import { runSdk, type SdkFigure } from './sdk.js';
import { sdkReportOf } from './sdk-report.js';
import { runTls } from './tls.js';
import { runUnary } from './unary.js';
import { ROUND_TRIP_MS, runWan } from './wan.js';
import { measureAudience, runWatch } from './watch.js';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string' },
    rounds: { type: 'string' },
    only: { type: 'string' },
    operation: { type: 'string' },
    'in-flight': { type: 'string' },
    keys: { type: 'string' },
    beside: { type: 'string' },
    profile: { type: 'string' },
  },
});

const [what = ''] = chosen('what', positionals.join(), [
  'unary',
  'watch',
  'lease',
  'sdk',
  'lock',
  'restart',
  'backup',
  'wan',
  'counting',
  'tls',
  'auth',
]);
const isPair = what === 'tls' || what === 'auth';
const isAlone = what === 'wan' || what === 'counting' || isPair;
const programs: readonly Program[] = chosen('only', isAlone ? 'quorate' : values.only, ['etcd', 'quorate']);
const isSdk = what === 'sdk' || isPair;
const operations: readonly Operation[] = chosen('operation', values.operation, ['put', 'get']);
const inFlights = chosen('in-flight', values['in-flight'], ['1', '64', isSdk ? '512' : '1024']).map(Number);
for (const program of programs) {
  if (!requirePeer(program))
    throw new Error(`${program} is not available (Debian: etcd-server; Quorate: npm run build)`);
}
const profileFolder = values.profile === undefined ? undefined : resolve(values.profile);
if (profileFolder !== undefined) await mkdir(profileFolder, { recursive: true });
const nodeArgs = profileFolder === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profileFolder];
const usualRounds: Readonly<Record<string, string>> = { sdk: '11', tls: '11', auth: '11', lock: '7', wan: '1' };
const rounds = positive('rounds', values.rounds ?? usualRounds[what] ?? '3');
const seconds = positive('seconds', values.seconds ?? (isSdk ? '0.7' : what === 'lock' ? '1' : '5'));
if (what === 'watch') await watch();
else if (what === 'lease') await lease();
else if (what === 'sdk') await sdk();
else if (what === 'lock') await lock();
else if (what === 'restart') await restart();
else if (what === 'backup') await backup();
else if (what === 'wan') await wan();
else if (what === 'counting') console.log(countingReport());
else if (what === 'tls') await tls();
else if (what === 'auth') await auth();
else await unary();

async function watch(): Promise<void> {
  console.log(
    '3 members each; one writer, 1,000 watchers of its key over 50 streams, all at the leader; 256-byte values; medians',
  );
  console.log(
    `the watch client alone can receive ${(await measureAudience()).toFixed(0)} events/s, each in a message of its own`,
  );
  console.log(watchTablesOf(await runWatch({ programs, rounds, nodeArgs })));
}

async function lease(): Promise<void> {
  console.log(
    '3 members each; 100,000 leases, renewed on one stream at the leader; then 4,000 leases expire, twice; medians',
  );
  console.log(leaseTableOf(await runLeases({ programs, seconds, rounds, nodeArgs })));
}

async function unary(): Promise<void> {
  console.log(
    '3 members each, on loopback and one disk; 256-byte values; all calls to the leader; medians of all rounds',
  );
  const busy = values.beside === undefined ? 0 : positive('beside', values.beside);
  const measure = () => runUnary({ programs, operations, inFlights, seconds, rounds, nodeArgs });
  console.log(tableOf(await withBusyProcesses(busy, measure)));
}

async function sdk(): Promise<void> {
  console.log(
    '3 members each; @quorate/client and the etcd3 package from npm, one process, at the leader; 256-byte values; medians',
  );
  const onMeasured = (figures: readonly SdkFigure[]): void => console.error(sdkReportOf(figures));
  console.log(sdkReportOf(await runSdk({ programs, operations, inFlights, seconds, rounds, nodeArgs, onMeasured })));
}

async function lock(): Promise<void> {
  console.log('3 members each; @quorate/client and the etcd3 package from npm, one process, at the leader; medians');
  console.log(lockReportOf(await runLocks({ programs, seconds, rounds, nodeArgs })));
}

async function restart(): Promise<void> {
  console.log('one member, then three, on loopback and one disk; values of 100 bytes; medians');
  const keyCounts = values.keys === undefined ? [100_000, 1_000_000] : [positive('keys', values.keys)];
  console.log(await runRestarts({ programs, rounds, keyCounts, nodeArgs }));
}

async function backup(): Promise<void> {
  const keys = positive('keys', values.keys ?? '100000');
  console.log(`one member with ${keys} keys of 10,000 bytes each, and 1,000 puts a second; medians`);
  console.log(await runBackups({ programs, rounds, keys, nodeArgs }));
}

async function wan(): Promise<void> {
  console.log(`3 members; a proxy delays traffic to the remote side by ${ROUND_TRIP_MS} ms; medians`);
  console.log(await runWan(rounds));
}

async function tls(): Promise<void> {
  console.log(
    'two clusters of 3 members, one with TLS on all ports; @quorate/client at the leader; 256-byte values; medians',
  );
  console.log(await runTls({ operations, inFlights, seconds, rounds, nodeArgs }));
}

async function auth(): Promise<void> {
  console.log(
    'two clusters of 3 members, one with authentication; @quorate/client at the leader; 256-byte values; medians',
  );
  console.log(await runAuth({ operations, inFlights, seconds, rounds, nodeArgs }));
}

/** Returns the value named by a flag, or all `known` values if the flag is absent. Throws for an unknown value. */
function chosen<T extends string>(flag: string, named: string | undefined, known: readonly T[]): readonly T[] {
  const found = named === undefined ? known : known.filter((each) => each === named);
  if (found.length === 0) throw new Error(`--${flag}: ${named} is not one of ${known.join(', ')}`);
  return found;
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new Error(`--${name}: ${text} is not a positive number`);
  return value;
}
