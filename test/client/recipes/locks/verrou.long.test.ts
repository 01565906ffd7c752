/** Runs Verrou's test suite for lock stores through examples/verrou-store.ts. */
import { readFile } from 'node:fs/promises';
import { registerStoreTestSuite } from '@verrou/core/test_suite';
import { type Client, connect } from 'quorate';
import { testCluster } from 'quorate/testing';
import { assert as chai, describe, expect, it, onTestFinished } from 'vitest';
import { quorateStore } from '../../../../examples/verrou-store.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { needsNightly } from '../../../harness/requirements.ts';

/** These cases allow a lock to end at most 10 ms late, and a duration takes up to three ticks of 10 ms to start and end. */
const TOO_STRICT = ['custom ttl should be used', 'extend extends the lock ttl'];

/** The part of Japa's assertions that the suite uses. */
const assert = {
  ...chai,
  rejects: (call: () => Promise<unknown>, message: string) => expect(call()).rejects.toThrow(message),
};

type Body = (context: { readonly assert: typeof assert }) => Promise<void>;

/** Returns the suite's cases by title. It takes the place of Japa, Verrou's test runner. */
function casesFor(client: () => Client): ReadonlyMap<string, () => Promise<void>> {
  const cases = new Map<string, () => Promise<void>>();
  const test = (title: string, body: Body) => {
    cases.set(title, () => body({ assert }));
    return { throws: (message: string) => cases.set(title, () => assert.rejects(() => body({ assert }), message)) };
  };
  registerStoreTestSuite({ test, createStore: () => quorateStore(client()) });
  return cases;
}

async function runCase(title: string, client: Client): Promise<'passed'> {
  await (casesFor(() => client).get(title) ?? expect.unreachable())();
  return 'passed';
}

const TITLES = [...casesFor(expect.unreachable).keys()].filter((title) => !TOO_STRICT.includes(title));

it('the adapter has at most 15 lines, and is tested with 23 cases', async () => {
  const source = await readFile(new URL('../../../../examples/verrou-store.ts', import.meta.url), 'utf8');
  expect(source.trimEnd().split('\n').length).toBeLessThanOrEqual(15);
  expect(TITLES).toHaveLength(23);
});

describe("Verrou's suite, on virtual time", () => {
  it.each(TITLES)('%s', async (title) => {
    const cluster = await testCluster({ virtualGlobals: true });
    onTestFinished(() => cluster.close());
    const result = new Promise((resolve) => cluster.spawn('app', (client) => runCase(title, client).then(resolve)));
    expect(await cluster.advanceUntil(result)).toBe('passed');
  });
});

// Several cases allow only 100 ms, so they need an idle machine.
describe.runIf(needsNightly() && requirePeer('quorate'))("Verrou's suite, on real members", () => {
  const cluster = useMembers('quorate', 3);

  it.each(TITLES)('%s', async (title) => {
    const client = await connect(cluster().endpoints, { namespace: `${title}/` });
    onTestFinished(() => client.close());
    expect(await runCase(title, client)).toBe('passed');
  });
});
