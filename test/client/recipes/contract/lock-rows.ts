import { canceled } from '../../../../client/calls/waiting.ts';
import type { Client, LockCallback, RunOptions, Term } from '../../../../client/index.ts';
import { aborted } from '../../fixture.ts';
import { callUntyped, noop, type RecipeRow } from './row.ts';

function becomeLeader(client: Client): Promise<Term> {
  return new Promise((resolve) => {
    const hold = (term: Term): Promise<void> => {
      resolve(term);
      return aborted(term.signal);
    };
    client.election('x').lead(hold).catch(noop);
  });
}

const semaphore = (client: Client) => client.semaphore('x', { permits: 1 });

/** Converts the errors that the Web Locks API prescribes to those of the other recipes. */
function requestLock(client: Client, callback: LockCallback<unknown>, options: RunOptions): Promise<unknown> {
  return client.locks.request('x', options, callback).catch((error: unknown) => {
    if (options.signal?.aborted === true && error === options.signal.reason) throw canceled(options.signal);
    throw error instanceof DOMException ? error.cause : error;
  });
}

export const lockRows = {
  locks: {
    create: null,
    calls: {
      'locks.request': (client) => (options) => requestLock(client, noop, options),
      'locks.query': (client) => (options) => client.locks.query(options),
    },
    run: requestLock,
    writeDate: null,
    subscriptions: {},
  },
  mutex: {
    create: (client, name, extra) => client.mutex(name, extra),
    calls: {
      'mutex.acquire': (client) => (options) => client.mutex('x').acquire(options),
      'mutex.tryAcquire': (client) => (options) => client.mutex('x').tryAcquire(options),
      'mutex.run': (client) => (options) => client.mutex('x').run(noop, options),
      'mutex.tryRun': (client) => (options) => client.mutex('x').tryRun(noop, options),
      'grant.release': async (client) => {
        const grant = await client.mutex('x').acquire();
        return (options) => grant.release(options);
      },
    },
    run: (client, callback, options) => client.mutex('x').run(callback, options),
    writeDate: null,
    subscriptions: {},
  },
  multiLock: {
    create: (client, name, extra) => callUntyped(client, 'multiLock', ['y', name], extra),
    calls: { 'mutex.acquire': (client) => (options) => client.multiLock(['x', 'y']).acquire(options) },
    run: (client, callback, options) => client.multiLock(['x', 'y']).run(callback, options),
    writeDate: null,
    subscriptions: {},
  },
  rwLock: {
    create: (client, name, extra) => callUntyped(client, 'rwLock', name, extra),
    calls: {
      'rwLock.read': (client) => (options) => client.rwLock('x').read(options),
      'rwLock.write': (client) => (options) => client.rwLock('x').write(options),
    },
    run: null,
    writeDate: null,
    subscriptions: {},
  },
  semaphore: {
    create: (client, name, extra) => client.semaphore(name, { permits: 1, ...extra }),
    calls: {
      'semaphore.acquire': (client) => (options) => semaphore(client).acquire(options),
      'semaphore.tryAcquire': (client) => (options) => semaphore(client).tryAcquire(options),
      'semaphore.run': (client) => (options) => semaphore(client).run(noop, options),
      'semaphore.tryRun': (client) => (options) => semaphore(client).tryRun(noop, options),
    },
    run: (client, callback, options) => semaphore(client).run(callback, options),
    writeDate: null,
    subscriptions: {},
  },
  election: {
    create: (client, name, extra) => callUntyped(client, 'election', name, extra),
    calls: {
      'election.lead': (client) => (options) => client.election('x').lead(noop, options),
      'election.campaign': (client) => (options) =>
        client
          .election('x')
          .campaign(options)
          .then((term) => term.resign()),
      'election.leader': (client) => (options) => client.election('x').leader(options),
      'term.proclaim': async (client) => {
        const term = await becomeLeader(client);
        return (options) => term.proclaim('value', options);
      },
      'term.resign': async (client) => {
        const term = await becomeLeader(client);
        return (options) => term.resign(options);
      },
    },
    run: (client, callback, options) => client.election('x').lead(callback, { ...options, forceResign: true }),
    writeDate: null,
    subscriptions: { 'election.observe': async (client) => () => client.election('x').observe() },
  },
  barrier: {
    create: (client, name, extra) => callUntyped(client, 'barrier', name, extra),
    calls: {
      'barrier.enter': (client) => (options) => client.barrier('x').enter({ count: 1, ...options }),
      'presence.leave': async (client) => {
        const presence = await client.barrier('x').enter({ count: 1 });
        return (options) => presence.leave(options);
      },
    },
    run: null,
    writeDate: null,
    subscriptions: {},
  },
  latch: {
    create: (client, name, extra) => callUntyped(client, 'latch', name, ['a'], extra),
    calls: {
      'latch.countDown': (client) => (options) => client.latch('x', ['a']).countDown('a', options),
      'latch.wait': (client) => (options) => client.latch('x', ['a']).wait(options),
      'latch.remove': (client) => (options) => client.latch('x', ['a']).remove(options),
    },
    run: null,
    writeDate: null,
    subscriptions: {},
  },
} satisfies Record<string, RecipeRow>;
