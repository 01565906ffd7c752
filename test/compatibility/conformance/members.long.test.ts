/** Runs etcdctl's member commands against three members of Quorate and of etcd. Output and exit codes must be equal. */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { type Members, requirePeer, useMembers } from '../../harness/etcd.ts';
import { comparableOutput, etcdctl } from './etcdctl.ts';

interface Target {
  readonly cluster: Members;
  /** By name, or the name of one that has not started: its peer URL. */
  readonly idOf: (name: string) => Promise<string>;
}

type Arguments = (target: Target) => Promise<readonly string[]>;

const NEW_URL = 'http://127.0.0.1:1';
const peerUrlOf = ({ cluster }: Target, number: number): string => cluster.members[number - 1]?.spec.peerUrl ?? '';

/** Each step depends on the membership that the previous step leaves. */
const steps: readonly (readonly [title: string, endpoint: 'leader' | 'follower' | 1, args: Arguments])[] = [
  ['an address that a member has', 1, async (at) => ['member', 'add', 'm4', `--peer-urls=${peerUrlOf(at, 1)}`]],
  ['an address that is none', 1, async () => ['member', 'add', 'm4', '--peer-urls=nonsense']],
  ['a new learner', 'follower', async () => ['member', 'add', 'm4', `--peer-urls=${NEW_URL}`, '--learner']],
  ['the list with it', 1, async () => ['member', 'list']],
  ['a second learner', 1, async () => ['member', 'add', 'm5', '--peer-urls=http://127.0.0.1:2', '--learner']],
  ['a learner that has not started', 1, async ({ idOf }) => ['member', 'promote', await idOf(NEW_URL)]],
  ['it goes', 'follower', async ({ idOf }) => ['member', 'remove', await idOf(NEW_URL)]],
  ['a voter is no learner', 1, async ({ idOf }) => ['member', 'promote', await idOf('m2')]],
  ['a stranger', 1, async () => ['member', 'remove', '1234']],
  ['a stranger moves', 1, async () => ['member', 'update', '1234', `--peer-urls=${NEW_URL}`]],
  [
    'a member stays where it is',
    1,
    async (at) => ['member', 'update', await at.idOf('m2'), `--peer-urls=${peerUrlOf(at, 2)}`],
  ],
  ['leadership to a stranger', 'leader', async () => ['move-leader', '1234']],
  ['a member goes', 'leader', async ({ idOf }) => ['member', 'remove', await idOf('m3')]],
  ['the list without it', 1, async () => ['member', 'list']],
];

async function endpointOf(cluster: Members, which: 'leader' | 'follower' | 1): Promise<string> {
  const [first = ''] = cluster.endpoints;
  if (which === 1) return first;
  const { stdout } = await etcdctl(cluster.endpoints.slice(0, 2), ['endpoint', 'status', '-w', 'json']);
  const statuses = JSON.parse(stdout) as {
    Endpoint: string;
    Status: { leader: number; header: { member_id: number } };
  }[];
  const found = statuses.find(({ Status }) => (Status.leader === Status.header.member_id) === (which === 'leader'));
  return found?.Endpoint ?? cluster.endpoints[2] ?? '';
}

async function idIn(cluster: Members, name: string): Promise<string> {
  const { stdout } = await etcdctl(cluster.endpoints, ['member', 'list']);
  const line = stdout.split('\n').find((each) => each.includes(` ${name},`));
  return line?.split(',')[0] ?? '';
}

/** Gives both clusters the same leader, so that each step reaches members in the same roles. */
async function letFirstLead(cluster: Members): Promise<void> {
  const leader = await endpointOf(cluster, 'leader');
  if (leader !== cluster.endpoints[0]) await etcdctl([leader], ['move-leader', await idIn(cluster, 'm1')]);
}

async function run(cluster: Members, which: 'leader' | 'follower' | 1, args: Arguments): Promise<unknown> {
  const idOf = (name: string): Promise<string> => idIn(cluster, name);
  const endpoint = await endpointOf(cluster, which);
  const output = comparableOutput(await etcdctl([endpoint], await args({ cluster, idOf })), cluster, true);
  // The output is sorted by member ID, which is random.
  const stdout = output.stdout.replace(/(INITIAL_CLUSTER=")([^"]*)/, (_, name: string, list: string) => {
    return `${name}${list.split(',').toSorted().join()}`;
  });
  return { ...output, stdout };
}

describe.skipIf(!requirePeer('etcd', 'etcdctl', 'quorate'))('etcdctl member commands', () => {
  const reference = useMembers('etcd', 3);
  const subject = useMembers('quorate', 3);

  it('have the same output and exit codes as against etcd', { timeout: 240_000 }, async () => {
    // etcd counts a peer as healthy only after five seconds of connection.
    await delay(6_000);
    await Promise.all([reference(), subject()].map(letFirstLead));
    for (const [title, which, args] of steps) {
      const [expected, actual] = await Promise.all([run(reference(), which, args), run(subject(), which, args)]);
      expect(actual, title).toEqual(expected);
    }
  });
});
