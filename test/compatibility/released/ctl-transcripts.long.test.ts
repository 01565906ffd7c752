/**
 * Replays the `quoratectl` transcripts of the previous release against the current code. A transcript records neither
 * stdin nor the cluster's state, so this file supplies both.
 */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { cases, three } from '../../ctl/fake-clusters.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { type FakeMember, FakeMembers } from '../../ctl/fake-members.ts';
import {
  begunTerm,
  startFeeds,
  storePartitions,
  storeQueueGroups,
  storeQueues,
  storeQueueSchedules,
  storeSchedules,
  storeServices,
  storeWorkSet,
  unrenewed,
} from '../../ctl/transcript-fixtures.ts';
import { splitCommand } from '../../ctl/transcript.ts';
import { freePort } from '../../harness/ports.ts';
import { expectCompatible, readTranscript, type RecordedCommand } from './ctl-transcript.ts';
import { needsHistory, releaseSources } from './old-release.ts';

interface Member {
  readonly server: RunningServer;
  readonly client: Client;
  readonly folder: string;
  readonly environment: Readonly<Record<string, string>>;
  /** Maps the paths and addresses in transcripts to those of this run. */
  readonly replacements: Readonly<Record<string, string>>;
}

/** Runs before each command of a transcript, and returns the command with its placeholders filled in. */
type Prepare = (command: string) => string | Promise<string>;
type Setup = (member: Member) => Promise<Prepare | void>;

const ID = /id-\d+/;

/** The transcripts of one real member. They contain revisions and tokens, so they must run in their recorded order. */
const setups: Readonly<Record<string, Setup | undefined>> = {
  leases: grantLease,
  'leases-left': async (member) => {
    const [id = ''] = await rawLines(member, 'leases ls');
    return (command) => command.replace(ID, id);
  },
  keys: undefined,
  changes: async ({ client }) => {
    for (const value of ['one', 'two']) await client.kv.put('seen', value);
    await client.kv.delete('seen');
  },
  locks: holdLocks,
  members: async (member) => {
    const [voter] = await rawLines(member, 'members ls');
    return async (command) =>
      command.replace(ID, (await rawLines(member, 'members ls')).find((id) => id !== voter) ?? '');
  },
  access: undefined,
  backups: async ({ folder }) => writeFileSync(join(folder, 'text'), 'not a backup\n'.repeat(5)),
  schedules: ({ client }) => storeSchedules(client),
  'schedules-next': undefined,
  'schedules-remove': undefined,
  contexts: undefined,
  health: undefined,
  completion: undefined,
  'add-and-append': undefined,
  services: ({ client }) => storeServices(client),
  partitions: ({ client }) => storePartitions(client),
  queues: ({ client }) => storeQueues(client),
  feeds: ({ client, server }) => startFeeds(client, server),
  'work-sets': ({ client }) => storeWorkSet(client),
  'queue-groups': storeGroups,
  'queue-schedules': ({ client }) => storeQueueSchedules(client),
};

const fakeClusters = new Map<string, readonly FakeMember[]>([
  ['healthy', three()],
  ['doctor/nobody-answers', three({ a: { isDown: true } })],
  ...Object.entries(cases).map(([name, fakes]) => [`doctor/${name.replaceAll(/\W+/g, '-')}`, fakes] as const),
]);

describe.runIf(needsHistory())('the recorded quoratectl commands of the previous release', () => {
  const transcripts = new Map<string, readonly RecordedCommand[]>();

  beforeAll(async () => {
    const folder = join(await releaseSources(), 'test/testdata/ctl');
    for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
      if (file.endsWith('.txt') && file !== 'help.txt')
        transcripts.set(file.replace(/\.txt$/, ''), readTranscript(join(folder, file)));
    }
    // The commands of `queue-jobs` were recorded in the middle of `queues`.
    const queues = transcripts.get('queues') ?? [];
    const at = queues.findIndex(({ command }) => command.startsWith('queues dead'));
    transcripts.set('queues', [...queues.slice(0, at), ...(transcripts.get('queue-jobs') ?? []), ...queues.slice(at)]);
    transcripts.delete('queue-jobs');
  });

  it('include at least 350 commands, each with a test fixture to run against', () => {
    expect([...transcripts.keys()].filter((name) => !(name in setups) && !fakeClusters.has(name))).toEqual([]);
    expect([...transcripts.values()].flat().length).toBeGreaterThanOrEqual(350);
  });

  it('keep their exit codes and machine-readable output on a real member', async () => {
    const member = await startMember();
    for (const [name, setup] of Object.entries(setups)) {
      const prepare = await setup?.(member);
      for (const recorded of transcripts.get(name) ?? []) {
        let command = prepare ? await prepare(recorded.command) : recorded.command;
        for (const [from, to] of Object.entries(member.replacements)) command = command.replace(from, to);
        // `context show` lists a setting by its source, and was recorded without this variable.
        const environment = { ...member.environment, ...(name === 'contexts' && { QUORATE_TIMEOUT: '' }) };
        expectCompatible(await runCtl(splitCommand(command), { environment, input: stdinFor(recorded) }), recorded);
      }
    }
  });

  it.each([...fakeClusters])(
    'keep their exit codes and machine-readable diagnosis in the scenario %s',
    async (name, fakes) => {
      const members = await FakeMembers.start(fakes);
      onTestFinished(() => members.stop());
      const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '', XDG_CONFIG_HOME: '/nonexistent' };
      for (const recorded of transcripts.get(name) ?? []) {
        expectCompatible(await runCtl(splitCommand(recorded.command), { environment }), recorded);
      }
    },
  );
});

/** Starts an in-memory member that runs until the test ends. */
async function startMember(): Promise<Member> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-released-ctl-'));
  const peerUrl = `http://127.0.0.1:${await freePort()}`;
  const urls = { 'listen-client-urls': 'http://127.0.0.1:0', 'listen-peer-urls': peerUrl };
  const server = await startServer(createConfig({ name: 'm1', 'data-dir': ':memory:', ...urls }));
  const client = await connect(server, { timeout: 60_000 });
  onTestFinished(async () => {
    await client.close();
    await server.stop();
    rmSync(folder, { recursive: true });
  });
  const replacements: Record<string, string> = { '/FOLDER': folder, 'http://127.0.0.1:PEERS': peerUrl };
  for (const learnerPort of [':11000', ':12000', ':13000']) replacements[learnerPort] = `:${await freePort()}`;
  const environment = { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '', XDG_CONFIG_HOME: folder };
  return { server, client, folder, environment, replacements };
}

async function rawLines({ environment }: Member, command: string): Promise<readonly string[]> {
  const { output } = await runCtl(splitCommand(`${command} -o raw`), { environment });
  return output.split('\n').filter(Boolean);
}

function stdinFor({ command, code }: RecordedCommand): string {
  if (command.startsWith('user ')) return 'a password\n';
  if (command === 'put from/stdin') return 'a line\nand \x1b[31mred\n';
  if (!command.startsWith('txn')) return '';
  return code === 0
    ? 'value("greeting") = "hello there"\n\nput sold yes\nget greeting\n\nget greeting\n'
    : 'version("greeting") > "99"\n\nput sold yes\n\ndel --prefix shop/2\n';
}

async function grantLease(member: Member): Promise<Prepare> {
  const [id = ''] = await rawLines(member, 'leases grant 600');
  return (command) => command.replace(ID, id);
}

/** Creates the groups of queue-groups.txt. The group `globex` was added after the commands that cancel groups. */
async function storeGroups({ client }: Member): Promise<Prepare> {
  await storeQueueGroups(client);
  return async (command) => {
    if (command === 'queues show hooks')
      for (const id of ['next', 'last']) await client.queue('hooks').add('job', { id, group: 'globex' });
    return command;
  };
}

/** Creates the holders, waiters and leaders of locks.txt, and replaces them as its commands remove them. */
async function holdLocks(member: Member): Promise<Prepare> {
  const { client } = member;
  const acquire = (metadata: string) => client.mutex('stock/17').acquire({ ...unrenewed, metadata });
  await acquire('alpha');
  const waiting = acquire('beta');
  const shared = await client.semaphore('uploads', { permits: 3 }).acquire({ ...unrenewed, metadata: 'gamma' });
  let resign: (() => void) | undefined;
  let term: Promise<unknown> = client
    .election('billing')
    .lead(() => new Promise<void>((resolve) => (resign = resolve)), {
      ...unrenewed,
      value: 'host-a:8080',
      metadata: 'delta',
    });
  await expect.poll(() => resign).toBeDefined();
  await expect.poll(() => rawLines(member, 'locks ls --waiting')).toEqual(['stock/17']);
  return async (command) => {
    if (command.includes('--token 4')) await waiting;
    if (command.includes('--token 5')) await acquire('alpha');
    if (command.startsWith('elections resign shift')) {
      resign?.();
      await Promise.all([term, shared.release()]);
      term = (await begunTerm(client)).over;
    }
    return command.replace('TIME', '1h');
  };
}
