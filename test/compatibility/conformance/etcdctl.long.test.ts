/**
 * Runs etcdctl commands against a three-member Quorate cluster and an etcd cluster with the same history. Output and
 * exit codes must be equal. The steps of a script rotate through the members.
 */
import { describe, expect, it } from 'vitest';
import { type Members, requirePeer, targetProgram, useMembers } from '../../harness/etcd.ts';
import { isNightly } from '../../harness/seed.ts';
import { grpcServer } from '../../server/rpc/server-under-test.ts';
import { type CommandOutput, comparableOutput, etcdctl } from './etcdctl.ts';
import { type Step, stepGroups } from './etcdctl-steps.ts';

const memberNumbers = [1, 2, 3];
/** Each round starts the rotation at another member, so three rounds run every step at every member. */
const rounds = isNightly ? memberNumbers : [1];
const timeoutMs = 120_000;

describe.skipIf(!requirePeer('etcd', 'etcdctl', targetProgram))(`etcdctl on ${targetProgram} vs. etcd`, () => {
  const reference = useMembers('etcd', 3);
  const subject = useMembers(targetProgram, 3);

  describe.each(rounds)('round %i', (round) => {
    const prefix = `/m${round}/`;

    it.each(stepGroups)(
      'the command sequence "$title" has the same output and exit codes on both servers',
      { timeout: timeoutMs },
      async ({ steps }) => {
        for (const [place, step] of steps(prefix, await currentRevision(reference(), round)).entries()) {
          const number = 1 + ((round + place) % memberNumbers.length);
          const [expected, actual] = await Promise.all([
            runStep(reference(), number, step),
            runStep(subject(), number, step),
          ]);
          expect(expected.exitCode, `etcdctl ${step.args.join(' ')} at etcd: ${expected.stderr}`).toBe(step.exitCode);
          expect(actual, `etcdctl ${step.args.join(' ')} ${JSON.stringify(step.stdin ?? '')}`).toEqual(expected);
        }
      },
    );
  });

  describe.each(memberNumbers)('connected to member %i', (number) => {
    it('endpoint health has the same output', async () => {
      await expectSame(number, ['endpoint', 'health']);
      await expectSame(number, ['endpoint', 'health', '--cluster'], true);
    });

    it.each(['simple', 'table', 'fields'])('member list -w %s has the same output', async (format) => {
      await expectSame(number, ['member', 'list', '-w', format], true);
    });

    it('member list -w json has the same output', async () => {
      const [expected, actual] = await Promise.all([memberList(reference(), number), memberList(subject(), number)]);
      expect(actual).toEqual(expected);
    });
  });

  async function expectSame(number: number, args: readonly string[], inIdOrder = false): Promise<void> {
    const step = { args, exitCode: 0 };
    const [expected, actual] = await Promise.all([
      runStep(reference(), number, step, inIdOrder),
      runStep(subject(), number, step, inIdOrder),
    ]);
    expect(expected.exitCode).toBe(0);
    expect(actual).toEqual(expected);
  }

  it('endpoint status reports one leader, one cluster ID and the same revision as etcd', async () => {
    const expected = await statuses(reference());
    const actual = await statuses(subject());
    expect(actual.map((status) => status.Endpoint)).toEqual(subject().endpoints);
    expect(distinct(actual, (status) => status.Status.header.cluster_id)).toBe(1);
    expect(distinct(actual, (status) => status.Status.header.member_id)).toBe(3);
    expect(distinct(actual, (status) => status.Status.leader)).toBe(1);
    expect(actual.map((status) => status.Status.header.member_id)).toContain(actual[0]?.Status.leader);
    expect(actual.map((status) => status.Status.header.revision)).toEqual(
      expected.map((status) => status.Status.header.revision),
    );
    expect(actual.map(shapeOf)).toEqual(expected.map(shapeOf));
  });

  it.each(['simple', 'table', 'fields'])('endpoint status -w %s lists every endpoint', async (format) => {
    const { exitCode, stdout, stderr } = await etcdctl(subject().endpoints, ['endpoint', 'status', '-w', format]);
    expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr: '' });
    for (const endpoint of subject().endpoints) expect(stdout).toContain(endpoint);
  });

  it('endpoint hashkv is equal on all members, at the current and at a past revision', async () => {
    for (const value of ['1', '2']) await expectSame(1, ['put', 'hashed', value]);
    const revision = await currentRevision(reference(), 1);
    for (const at of [0, revision, revision - 1]) {
      const args = ['endpoint', 'hashkv', '-w', 'json', '--rev', String(at)];
      const expected = await json<readonly HashKv[]>(reference(), args);
      const actual = await json<readonly HashKv[]>(subject(), args);
      expect(actual).toHaveLength(3);
      expect(distinct(actual, (hash) => hash.HashKV.hash)).toBe(1);
      expect(actual.map((hash) => hash.HashKV.compact_revision)).toEqual(
        expected.map((hash) => hash.HashKV.compact_revision),
      );
    }
  });

  // For calls that it dials by endpoint, etcdctl 3.4 sends the whole URL as :authority, which many HTTP/2 servers refuse.
  it.each(['status', 'hashkv'])(
    'endpoint %s accepts http:// URLs as endpoints, except with --grpc-server=grpc-js',
    async (command) => {
      const urls = subject().endpoints.map((endpoint) => `http://${endpoint}`);
      for (const args of [[command], [command, '--cluster']]) {
        const { exitCode, stdout, stderr } = await etcdctl(urls, ['endpoint', ...args]);
        // The HTTP/2 server of Node.js is one of them: a documented limit of --grpc-server=grpc-js.
        const isRefused = grpcServer === 'grpc-js';
        // Depending on the release of Node.js, etcdctl receives a stream reset, loses its connection or times out.
        const refusal = {
          exitCode: 1,
          stderr: expect.stringMatching(/PROTOCOL_ERROR|transport is closing|deadline exceeded/),
        };
        expect({ exitCode, stderr }).toEqual(isRefused ? refusal : { exitCode: 0, stderr: '' });
        for (const url of urls) expect(isRefused ? stderr : stdout).toContain(url);
      }
    },
  );

  it('endpoint hashkv rejects a compacted or future revision', async () => {
    const revision = await currentRevision(reference(), 1);
    for (const at of [1, revision + 1]) {
      const step = { args: ['endpoint', 'hashkv', '--rev', String(at)], exitCode: 1 };
      const expected = await runStep(reference(), 1, step);
      expect(expected.exitCode).toBe(1);
      expect(await runStep(subject(), 1, step)).toEqual(expected);
    }
  });
});

interface Header {
  readonly cluster_id: number;
  readonly member_id: number;
  readonly revision: number;
}

interface EndpointStatus {
  readonly Endpoint: string;
  readonly Status: { readonly header: Header; readonly leader: number; readonly version: string };
}

interface HashKv {
  readonly HashKV: { readonly hash: number; readonly compact_revision: number };
}

interface MemberList {
  readonly members: readonly { readonly ID: number; readonly name: string }[];
}

async function runStep(cluster: Members, number: number, step: Step, inIdOrder = false): Promise<CommandOutput> {
  const endpoint = cluster.endpoints[number - 1] ?? '';
  return comparableOutput(await etcdctl([endpoint], step.args, step.stdin), cluster, inIdOrder);
}

/** What etcdctl prints as JSON, at all endpoints. Ids lose their last digits in a number; they stay distinct. */
async function json<T>(cluster: Members, args: readonly string[]): Promise<T> {
  const { exitCode, stdout, stderr } = await etcdctl(cluster.endpoints, args);
  if (exitCode !== 0) throw new Error(`etcdctl ${args.join(' ')}: ${stderr}`);
  const answer: T = JSON.parse(stdout);
  return answer;
}

async function currentRevision(cluster: Members, number: number): Promise<number> {
  const endpoint = cluster.endpoints[number - 1] ?? '';
  const { stdout } = await etcdctl([endpoint], ['get', 'any', '-w', 'json']);
  const answer: { readonly header: Header } = JSON.parse(stdout);
  return answer.header.revision;
}

function statuses(cluster: Members): Promise<readonly EndpointStatus[]> {
  return json<readonly EndpointStatus[]>(cluster, ['endpoint', 'status', '-w', 'json']);
}

/** The member list by name, without the ids: those must be distinct numbers in rising order. */
async function memberList(cluster: Members, number: number): Promise<string> {
  const output = await etcdctl([cluster.endpoints[number - 1] ?? ''], ['member', 'list', '-w', 'json']);
  // Before anything is replaced: now and then a random id is as short as those that are printed otherwise.
  const { members }: MemberList = JSON.parse(output.stdout);
  expect(distinct(members, (member) => member.ID)).toBe(members.length);
  expect(members.map((member) => member.ID)).toEqual(members.map((member) => member.ID).toSorted((a, b) => a - b));
  const others = members.map((member) => ({ ...member, ID: 0 })).toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return comparableOutput({ ...output, stdout: JSON.stringify(others) }, cluster).stdout;
}

function distinct<T>(list: readonly T[], by: (item: T) => unknown): number {
  return new Set(list.map(by)).size;
}

/** Which fields are filled, and that the version is three numbers: clients compare it. */
function shapeOf({ Status }: EndpointStatus): unknown {
  return { fields: Object.keys(Status).toSorted(), isPlainVersion: /^\d+\.\d+\.\d+$/.test(Status.version) };
}
