/** The `disconnect` benchmark: whether live holders with `releaseOnDisconnect` keep their locks when a member crashes. */
import { setTimeout as delay } from 'node:timers/promises';
import { countLost, type Holder, KEEPALIVE_MS } from '../../../harness/held-locks.ts';
import { importSdk } from '../clients.ts';
import { verdict } from '../report.ts';
import { PAUSE_MS, SILENT } from './application.ts';
import { Observation } from './observation.ts';
import { openRoute } from './routes.ts';
import type { Role, RouteName, Selection } from './selection.ts';
import { Testbed } from './testbed.ts';

interface Settings {
  readonly clients: number;
  /** In ms. Undefined selects `releaseOnDisconnect: true`. */
  readonly grace: number | undefined;
  readonly rounds: number;
}

const HOLDERS = 12;
/** Enough for an election and the default grace period. */
const AFTERMATH_MS = 3_000;

export async function runDisconnect({ subjects, roles, routes }: Selection, settings: Settings): Promise<void> {
  const { clients, grace = 'default', rounds } = settings;
  console.log(`${clients} clients that write and watch, ${HOLDERS} of them with a lock; grace: ${grace}`);
  const rows = roles.flatMap((role) =>
    routes.flatMap((route) => subjects.map((subject) => ({ role, route, subject }))),
  );
  for (const { role, route, subject } of rows) {
    const results = [];
    while (results.length < rounds)
      results.push(await Testbed.run(subject, {}, (testbed) => crash(testbed, role, route, settings)));
    const sum = (counts: readonly number[]): number => counts.reduce((a, b) => a + b);
    const [lost, failed] = [results.map((each) => each.lost), results.map((each) => each.failed)];
    const text = `${role} killed, ${route}: ${sum(lost)} of ${lost.length * HOLDERS} locks lost (${lost.join(', ')}), ${sum(failed)} failed calls`;
    console.log(subject.name === 'quorate' ? verdict(sum(lost) === 0, text) : `${subject.name} ${text}`);
  }
}

async function crash(testbed: Testbed, role: Role, route: RouteName, { clients, grace }: Settings) {
  if (clients < HOLDERS) throw new Error(`--clients: at least ${HOLDERS} are needed`);
  const { connect } = await importSdk(testbed.subject);
  const endpoints = (await openRoute(route, testbed)).endpoints();
  const releaseOnDisconnect = grace === undefined ? true : { grace };
  const observation = new Observation();
  testbed.defer(() => (observation.isOver = true));
  const holders: Holder[] = [];
  for (let index = 0; index < clients; index += 1) {
    const [client, key] = [await connect(endpoints, { logger: SILENT }), `client/${index}`];
    testbed.defer(() => client.close({ timeout: 0 }));
    if (index < HOLDERS) holders.push({ client, lock: await client.mutex(key).acquire({ releaseOnDisconnect }) });
    void observation.repeat(PAUSE_MS, () => client.kv.put(key, 'value'));
    void observation.repeat(PAUSE_MS, async () => {
      for await (const _ of client.watch(key));
    });
  }
  await delay(Math.random() * KEEPALIVE_MS + 1_000);
  (await testbed.memberWith(role)).kill();
  await delay(AFTERMATH_MS + (grace ?? 0));
  return { lost: await countLost(holders), failed: observation.failures.length };
}
