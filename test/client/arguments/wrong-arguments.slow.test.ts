/** Tests that no public function or method responds to a wrong argument with an error of the JavaScript engine. */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { GrpcTransport } from '../../../client/index.js';
import { MemoryTransport } from '../../../client/transport/memory-transport.js';
import { type RunningServer, startServer } from '../../../server/index.js';
import { allowWarnings } from '../../harness/warnings.js';
import { startCluster } from '../fixture.js';
import { publicApi } from './public-api.js';
import { contextOf, isInternal, sweep } from './sweep.js';
import { SUBJECTS } from './valid-calls.js';

/** Only a custom transport calls these, with the SDK's own values. */
const FOR_TRANSPORTS = ['functions.callError', 'GrpcTransport.connect'];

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
      Object.keys(calls(context)).map((form) => `${subject.split(' ')[0]}.${form.split(' ')[0]}`),
    );
    const api = await publicApi();
    expect(api).toEqual(expect.arrayContaining(['Kv.scan', 'Txn.then', 'QuorateModule.forRoot', 'functions.fenced']));
    expect(api.filter((name) => !covered.includes(name))).toEqual(FOR_TRANSPORTS);
  });

  it.each(Object.entries(SUBJECTS))('causes no internal error in %s', async (_name, subject) => {
    allowWarnings(/ignores|must be an object|instead of options/);
    const results = await sweep(await startCluster(), subject);
    const internal = results.filter(({ error }) => isInternal(error));
    expect(internal.map(({ call, error }) => `${call}: ${String(error)}`)).toEqual([]);
  });
});
