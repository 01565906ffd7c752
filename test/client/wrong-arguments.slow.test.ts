/** Tests that every public function and method refuses wrong options, and never with an error of the JavaScript engine. */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { GrpcTransport } from '../../client/index.ts';
import { MemoryTransport } from '../../client/transport/memory-transport.ts';
import { type RunningServer, startServer } from '../../server/index.ts';
import { allowWarnings } from '../harness/warnings.ts';
import { startCluster } from './fixture.ts';
import { publicApi } from './arguments/public-api.ts';
import { type Change, contextOf, isInternal, isLiteral, sweep, wrongValues } from './arguments/sweep.ts';
import { type Context, SUBJECTS } from './arguments/valid-calls.ts';

/** Only a custom transport calls these, with the SDK's own values. */
const FOR_TRANSPORTS = ['functions.callError', 'GrpcTransport.connect'];

const GIVING_UP_WARNING = /The call continues without it/;
/** These calls give something up, so they continue after a warning. */
const GIVING_UP =
  /^(Client\.close|Leases?\.revoke|Grant\.release|Term\.resign|Presence\.leave|(Schedule|ClusterCron)\.close|Registration\.drain|functions\.releaseLock)$/;
/** The object literals that are data, by method and position. */
const DATA = [
  'functions.fenced 1',
  'functions.fencedRedis 1',
  'functions.fencingHeader 0',
  'Kv.compareAndSwap 1',
  'Txn.require 0',
  'Transaction.require 0',
  'Alarms.disarm 0',
  'AdminRpc.read 2',
  'AdminRpc.write 2',
];

/** Adds an unknown field to each options object and range, and replaces each with a lock, a lease and a function. */
function wrongOptions(args: readonly unknown[], { lock, lease }: Context, method: string): Change[] {
  // This method is internal. The function `whenHeld` checks the options for it.
  if (/^(?!functions)\w+\.whenHeld$/.test(method)) return [];
  return args.flatMap((arg, at) => {
    if (!isLiteral(arg) || DATA.includes(`${method} ${at}`)) return [];
    const replacements = Object.entries({ lock, lease, function: () => undefined });
    return [
      { path: [String(at), 'misspelled'], kind: 'number', wrong: 1 },
      ...replacements.map(([kind, wrong]) => ({ path: [String(at)], kind, wrong })),
    ];
  });
}

function methodOf(subject: string, form: string): string {
  return `${subject.split(' ')[0]}.${form.split(' ')[0]}`;
}

describe('a wrong argument', () => {
  let server: RunningServer;

  beforeAll(async () => {
    // Every endpoint leads to this member, so that a wrong one causes no DNS query or connection.
    server = await startServer({ dataDir: ':memory:' });
    const transport = new MemoryTransport(new Map([['m:1', server.inProcess]]));
    vi.spyOn(GrpcTransport.prototype, 'connect').mockImplementation(() => transport.connect('m:1'));
    vi.stubEnv('QUORATE_ENDPOINTS', 'm:1');
  });
  afterAll(async () => {
    await server.stop();
    vi.restoreAllMocks();
    vi.unstubAllEnvs();
  });

  it('is tried on every public function and method', async () => {
    const context = await contextOf(await startCluster());
    const covered = Object.entries(SUBJECTS).flatMap(([subject, { calls }]) =>
      Object.keys(calls(context)).map((form) => methodOf(subject, form)),
    );
    const api = await publicApi();
    expect(api).toEqual(expect.arrayContaining(['Kv.scan', 'Txn.then', 'QuorateModule.forRoot', 'functions.fenced']));
    expect(api.filter((name) => !covered.includes(name))).toEqual(FOR_TRANSPORTS);
  });

  it.each(Object.entries(SUBJECTS))('causes no internal error in %s', async (_name, subject) => {
    allowWarnings(GIVING_UP_WARNING);
    const results = await sweep(await startCluster(), subject, wrongValues);
    const internal = results.filter(({ error }) => isInternal(error));
    expect(internal.map(({ call, error }) => `${call}: ${String(error)}`)).toEqual([]);
  });

  it.each(Object.entries(SUBJECTS))('is refused as the options of %s', async (name, subject) => {
    allowWarnings(GIVING_UP_WARNING);
    const results = await sweep(await startCluster(), subject, (args, context, form) =>
      wrongOptions(args, context, methodOf(name, form)),
    );
    const unexpected = results.filter(({ call, outcome, error }) => {
      // Without its options, `releaseLock` has no owner whose lock it could release.
      if (call.startsWith('releaseLock 2=')) return outcome === 'accepted';
      if (GIVING_UP.test(methodOf(name, call)))
        return outcome === 'logged' ? !GIVING_UP_WARNING.test(String(error)) : outcome !== 'accepted';
      const reason = call.includes('.misspelled')
        ? /"misspelled"/
        : /must be|takes|needs|cannot have the field|not an endpoint/;
      return outcome === 'logged' || !reason.test(String(error));
    });
    expect(unexpected.map(({ call, outcome, error }) => `${call}: ${outcome} ${String(error)}`)).toEqual([]);
  });
});
