/** Every command of `quoratectl` against a cluster that has a learner, which runs or has not started yet. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import { commands } from '../../ctl/spec/commands.ts';
import { createConfig } from '../../server/config/config.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import { startServer } from '../../server/server.ts';
import { freePort } from '../harness/ports.ts';
import { runCtl } from './fake-host.ts';
import { RunningCommand } from './running-command.ts';
import * as fixtures from './transcript-fixtures.ts';

/** The command lines, in the order in which they run. `$NAME` is a variable. */
const LINES = `
status
doctor
events
top --times 1 --interval 100ms
health
health --cluster
hashes
alarms
check load --time 1s
check disk $FOLDER --time 1s
put k v
get k
get k --local
add visits
append log/ entry
ls
ls --local
tree
du
history k
watch k --rev $REVISION --events 1
txn
del k
compact $REVISION
locks ls
locks show held
locks run free -- true
locks force held --token $TOKEN
elections ls
elections show shift
elections observe shift --events 1
elections run free -- true
elections resign shift
leases ls
leases grant 900
leases show $LEASE
leases keep-alive $LEASE --once
leases revoke $LEASE
leases revoke-all unnamed
cron ls
cron history report
cron trigger report
cron rm report
cron run ticks --rule $RULE --timezone UTC -- true
services list
services show api
services drain api a1
partitions list
partitions show mail
partitions release mail 0
work-sets list
work-sets show connectors
work-sets release connectors old1
queues list
queues show mail
queues find mail a1
queues dead mail
queues retry mail a1
queues discard mail a2
queues release mail running
queues cancel mail a3
queues group hooks acme
queues cancel-group hooks acme
queues schedules reports
queues trigger reports acme
queues unschedule reports old1
queues remove old1
feeds list
feeds show search
feeds reset old1
backup save $FOLDER/backup.db
backup check $FOLDER/backup.db
backup restore $FOLDER/backup.db --data-dir $FOLDER/restored
user add root
user passwd root
user get root
user list
role add root
role get root
role list
role grant-permission root read k
role revoke-permission root k
user grant-role root root
auth status
auth enable
auth disable --user root:secret
user revoke-role root root
role delete root
user delete root
context set test
context use test
context ls
context show
context remove test
completion bash
version
members ls
members lead voter
members lead $LEARNER
members update $LEARNER $PEER
members add $SPARE --learner
members promote $LEARNER
members replace $LEARNER
members remove $REPLACEMENT
`;

const COMMANDS_AT_ONCE = 4;
const COMMAND_LINES = LINES.trim().split('\n');
const INPUTS: Readonly<Record<string, string>> = {
  txn: '\nput k w\n\n\n',
  'user add root': 'secret',
  'user passwd root': 'secret',
};

const url = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;

async function startMember(name: string, folder: string, peerUrl: string, flags = {}): Promise<RunningServer> {
  const urls = { 'listen-client-urls': await url(), 'listen-peer-urls': peerUrl };
  const config = createConfig({ name, 'data-dir': join(folder, name), ...urls, ...flags });
  const server = await startServer(config, { logger: silentLogger });
  onTestFinished(() => server.stop());
  return server;
}

/** Stores an object for each command. That raises the feature level before the learner is added. */
async function storeObjects(client: Client, voter: RunningServer): Promise<Record<string, string>> {
  await fixtures.storeSchedules(client);
  await fixtures.storeServices(client);
  await fixtures.storePartitions(client);
  await fixtures.storeWorkSet(client);
  await fixtures.storeQueues(client);
  await fixtures.storeQueueGroups(client);
  await fixtures.storeQueueSchedules(client);
  await fixtures.startFeeds(client, voter);
  await fixtures.begunTerm(client);
  const { token } = await client.mutex('held').acquire(fixtures.unrenewed);
  const lease = await client.lease.grant(fixtures.unrenewed);
  const { revision } = await client.kv.put('k', 'first');
  return { TOKEN: `${token}`, LEASE: lease.id, REVISION: `${revision}` };
}

/** Starts a voter and adds a learner. Returns their client URLs, and the variables of the command lines. */
async function clusterWithLearner(isStarted: boolean, store = storeObjects) {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-learners-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const [voterPeer, learnerPeer] = [await url(), await url()];
  const voter = await startMember('voter', folder, voterPeer);
  const client = await connect(voter, { timeout: 60_000, connectTimeout: 60_000, logger: silentLogger });
  onTestFinished(() => client.close());
  const objects = await store(client, voter);
  const { member } = await client.admin.members.add([learnerPeer], { learner: true });
  const variables: Record<string, string> = {
    ...objects,
    RULE: '* * * * * *',
    FOLDER: folder,
    LEARNER: member.id,
    PEER: learnerPeer,
    SPARE: await url(),
  };
  const voterUrl = voter.clientUrls.join();
  if (!isStarted) return { voterUrl, learnerUrl: '', variables };
  const joining = {
    'initial-cluster': `voter=${voterPeer},learner=${learnerPeer}`,
    'initial-cluster-state': 'existing',
  };
  const learner = await startMember('learner', folder, learnerPeer, joining);
  const names = async () => (await client.admin.members.list()).map(({ name }) => name);
  await expect.poll(names, { timeout: 60_000 }).toContain('learner');
  return { voterUrl, learnerUrl: learner.clientUrls.join(), variables };
}

interface Result {
  readonly code: number | null;
  /** The text of stderr and stdout. */
  readonly text: string;
}

async function runLine(
  line: string,
  endpoints: string,
  variables: Record<string, string>,
  timeout = '60s',
): Promise<Result> {
  const args = line.split(' ').map((word) => word.replace(/\$(\w+)/, (_, name: string) => variables[name] ?? ''));
  const environment = {
    QUORATE_ENDPOINTS: endpoints,
    QUORATE_TIMEOUT: timeout,
    XDG_CONFIG_HOME: variables['FOLDER'] ?? '',
  };
  if (!line.includes(' run ')) {
    const { code, output, errors } = await runCtl(args, { environment, input: INPUTS[line] ?? '' });
    return { code, text: errors + output };
  }
  // These commands supervise a child process. `cron run` lasts until it is stopped, as does a wait for the cluster.
  const command = new RunningCommand(args, environment);
  let hasEnded = false;
  void command.ended.then(() => (hasEnded = true));
  const isSettled = () => hasEnded || /waiting for the cluster|the run for/.test(command.errors);
  await expect.poll(isSettled, { timeout: 120_000 }).toBe(true);
  command.signal('SIGTERM');
  const { code } = await command.ended;
  return { code, text: command.errors + command.output };
}

/** The exit code and the text of the lines that do more than succeed. */
type Expected = Readonly<Record<string, readonly [code: number, text: RegExp]>>;

const WITH_ANY_LEARNER: Expected = {
  'members ls': [0, /no \(learner\)/],
  'members lead $LEARNER': [1, /is a learner, and only a voter can lead\n.*members promote/],
  'members add $SPARE --learner': [1, /too many learners: 1 of at most 1/],
};
const NOT_ON_LEARNER = /A learner serves only|not on learner|not supported for learner|no voter is reachable/;
const WITH_RUNNING_LEARNER: Expected = {
  ...WITH_ANY_LEARNER,
  doctor: [0, /does not count toward the quorum\n.*members promote/],
  'health --cluster': [1, NOT_ON_LEARNER],
  hashes: [0, /not compared, because a learner serves no hash/],
};
const WITH_UNSTARTED_LEARNER: Expected = {
  ...WITH_ANY_LEARNER,
  doctor: [0, /not started yet.*\n.*it is a learner, so the quorum is not affected/],
  'members promote $LEARNER': [1, /has not started yet/],
  'members replace $LEARNER': [0, /To make it a voter/],
};
/** The verdict of these commands depends on the speed of the machine. */
const MEASUREMENTS: Readonly<Record<string, RegExp>> = {
  'check load --time 1s': /, 0 failed/,
  'check disk $FOLDER --time 1s': /p99/,
};

async function expectLines(endpoints: string, variables: Record<string, string>, expected: Expected): Promise<void> {
  for (const line of COMMAND_LINES) {
    const result = await runLine(line, endpoints, variables);
    const [code, text] = expected[line] ?? [0, /^/];
    const measurement = MEASUREMENTS[line];
    if (measurement === undefined) expect.soft(result, line).toEqual({ code, text: expect.stringMatching(text) });
    else expect.soft(result.text, line).toMatch(measurement);
    const added = /added member (\w+)/.exec(result.text)?.[1];
    if (added !== undefined) variables['REPLACEMENT'] = added;
  }
}

describe('quoratectl on a cluster with a learner', { timeout: 600_000 }, () => {
  it('is tested with every command', () => {
    const isTested = (name: string) => COMMAND_LINES.some((line) => `${line} `.startsWith(`${name} `));
    expect(commands.map(({ name }) => name).filter((name) => !isTested(name))).toEqual([]);
  });

  it('works or names the reason if the learner has not started', async () => {
    const { voterUrl, variables } = await clusterWithLearner(false);
    await expectLines(voterUrl, variables, WITH_UNSTARTED_LEARNER);
  });

  it('works or names the reason if the learner runs', async () => {
    const { voterUrl, variables } = await clusterWithLearner(true);
    await expectLines(voterUrl, variables, WITH_RUNNING_LEARNER);
  });

  it('works or names the reason if the learner is the first endpoint', async () => {
    const { voterUrl, learnerUrl, variables } = await clusterWithLearner(true);
    await expectLines(`${learnerUrl},${voterUrl}`, variables, { ...WITH_RUNNING_LEARNER, health: [1, NOT_ON_LEARNER] });
  });

  it('works or names the learner if it is the only endpoint', async () => {
    const { learnerUrl, variables } = await clusterWithLearner(true);
    // The omitted commands need no cluster, or need the result of an earlier write.
    const lines = COMMAND_LINES.filter(
      (line) => !/^(context|leases revoke-all|check disk|backup check|backup restore|members remove)/.test(line),
    );
    lines.push('members remove $LEARNER');
    const expectExplained = async (line: string): Promise<void> => {
      const unexplained = async (): Promise<string | undefined> => {
        const { code, text } = await runLine(line, learnerUrl, variables, '1s');
        return code === 0 || NOT_ON_LEARNER.test(text) ? undefined : text;
      };
      // Most commands retry until their timeout. It is short, so a busy machine may need several attempts.
      await expect.poll(unexplained, { timeout: 60_000, message: line }).toBeUndefined();
    };
    for (let at = 0; at < lines.length; at += COMMANDS_AT_ONCE)
      await Promise.all(lines.slice(at, at + COMMANDS_AT_ONCE).map(expectExplained));
  });

  it('runs commands of the lowest feature level although the learner has not started', async () => {
    const { voterUrl, variables } = await clusterWithLearner(false, async () => ({}));
    for (const line of ['append log/ entry', 'add visits'])
      expect(await runLine(line, voterUrl, variables)).toMatchObject({ code: 0 });
  });
});
