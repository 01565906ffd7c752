/** Runs the current SDK and migration on a database that has the PostgreSQL functions of release 0.8.0. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { requireDatabase, useDatabase } from '../../client/integrations/fence/databases.js';
import { runReleasedProgram } from './released-data.js';

describe.runIf(requireDatabase('postgres'))('the PostgreSQL functions of release 7f2a11ac', () => {
  const port = useDatabase('postgres');

  it('enforce the fence before and after the current migration', async () => {
    // The program passes only a host to `pg`.
    vi.stubEnv('PGPORT', String(port()));
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await runReleasedProgram(['127.0.0.1'], 'fence', '7f2a11ac')).toBe('program of 7f2a11ac: fence holds');
  });
});
