/**
 * Tests scaling a StatefulSet: surplus members leave the cluster on scale-down, and rejoin as new members on scale-up.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { callMember, changeMembership, memberList, memberRemove } from '../../integration/members-client.ts';

const BOOTSTRAP_SIZE = 3;

let folder: string;
let replicas: number;
let urls: readonly string[];
const pods = new Map<number, RunningServer>();

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-scale-'));
  urls = await Promise.all(Array.from({ length: 5 }, async () => `http://127.0.0.1:${await freePort()}`));
  replicas = BOOTSTRAP_SIZE;
  await scaleTo(BOOTSTRAP_SIZE);
});

afterEach(async () => {
  replicas = 0;
  await Promise.all([...pods.values()].map((pod) => pod.stop()));
  pods.clear();
  rmSync(folder, { recursive: true });
});

/** Starts a member with the configuration that `--peer-service` produces, using ports instead of DNS names. */
async function start(number: number): Promise<void> {
  const initial = urls.slice(0, BOOTSTRAP_SIZE).map((url, place) => `q-${place}=${url}`);
  const isInitialMember = number < BOOTSTRAP_SIZE;
  const config = createConfig({
    name: `q-${number}`,
    'data-dir': dataOf(number),
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-metrics-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': urls[number],
    'initial-advertise-peer-urls': urls[number],
    'initial-cluster': [...initial, ...(isInitialMember ? [] : [`q-${number}=${urls[number]}`])].join(),
    'initial-cluster-state': isInitialMember ? 'new' : 'existing',
  });
  const readScale = () => Promise.resolve({ firstNumber: 0, replicas, isDeleted: false });
  pods.set(number, await startServer({ ...config, joinsByItself: true, leavesOnScaleDown: true }, { readScale }));
}

const dataOf = (number: number): string => join(folder, `volume-${number}`, 'data');

/** Scales the set. All surplus pods stop at once, as with `podManagementPolicy: Parallel`. */
async function scaleTo(count: number): Promise<void> {
  replicas = count;
  const surplus = [...pods.keys()].filter((number) => number >= count);
  await Promise.all(surplus.map(async (number) => pods.get(number)?.stop()));
  for (const number of surplus) pods.delete(number);
  const missing = Array.from({ length: count }, (_, number) => number).filter((number) => !pods.has(number));
  await Promise.all(missing.map(start));
}

async function voters(): Promise<readonly string[]> {
  const { members } = await callMember(pods.get(0) as RunningServer, memberList, { linearizable: true });
  return members.map(({ name, isLearner }) => `${name}${isLearner ? ' (learner)' : ''}`).sort();
}

async function value(write?: string): Promise<string | undefined> {
  const client = await connect(pods.get(0) as RunningServer, { timeout: 30_000 });
  if (write !== undefined) await client.kv.put('k', write);
  const found = await client.kv.get('k');
  await client.close();
  return found?.text();
}

it('a StatefulSet that shrinks to one pod and grows again has one voter per pod and all data', async () => {
  await value('before');
  await scaleTo(1);
  expect(await voters()).toEqual(['q-0']);
  // The remaining member is a quorum by itself.
  await value('alone');
  await scaleTo(4);
  await expect.poll(voters).toEqual(['q-0', 'q-1', 'q-2', 'q-3']);
  expect(await value()).toBe('alone');
  // A rejoined member deletes its old data once it is a voter.
  await expect.poll(() => existsSync(`${dataOf(1)}.removed`)).toBe(false);
});

it('a StatefulSet that is scaled to zero and back keeps its members and data', async () => {
  await value('before');
  await scaleTo(0);
  await scaleTo(BOOTSTRAP_SIZE);
  expect(await voters()).toEqual(['q-0', 'q-1', 'q-2']);
  expect(await value()).toBe('before');
});

it('a pod whose member was removed joins as a new member at its next start', async () => {
  // Members publish their names shortly after they start.
  await expect.poll(voters).toEqual(['q-0', 'q-1', 'q-2']);
  const first = pods.get(0) as RunningServer;
  const { members } = await callMember(first, memberList, { linearizable: true });
  const former = members.find(({ name }) => name === 'q-1')?.ID ?? 0n;
  await changeMembership(first, memberRemove, { ID: former });
  expect(await pods.get(1)?.done).toBe('removed');
  await start(1);
  await expect.poll(voters).toEqual(['q-0', 'q-1', 'q-2']);
  const { members: next } = await callMember(first, memberList, { linearizable: true });
  expect(next.some(({ ID }) => ID === former)).toBe(false);
});

it('a StatefulSet reinstalled with fewer pods removes the extra members, which can rejoin later', async () => {
  const five = ['q-0', 'q-1', 'q-2', 'q-3', 'q-4'];
  await scaleTo(5);
  const readiness = async (number: number): Promise<string> =>
    (await fetch(`${pods.get(number)?.metricsUrls[0]}/readyz?verbose`)).text();
  for (const number of pods.keys()) await expect.poll(() => readiness(number)).toContain('check passed');
  await expect.poll(voters).toEqual(five);
  await scaleTo(0);
  await scaleTo(3);
  await expect.poll(() => readiness(0)).toMatch(/\[-\]members failed: .*q-3, q-4/);
  await expect.poll(() => readiness(0), { timeout: 15_000 }).toContain('check passed');
  // Raft uses a configuration once it is appended, and the member list changes only when it is applied.
  await expect.poll(voters).toEqual(['q-0', 'q-1', 'q-2']);

  await scaleTo(4);
  expect(await pods.get(3)?.done).toBe('removed');
  await start(3);
  await expect.poll(voters).toEqual(five.slice(0, 4));
}, 60_000);
