/** Runs the current SDK and migration on a database that has the PostgreSQL functions of a release. */
import { existsSync } from 'node:fs';
import { describe, it, onTestFinished, vi } from 'vitest';
import { requireDatabase, useDatabase } from '../../client/integrations/fence/databases.ts';
import { checkSample, releasedFile, RELEASES } from './released-data.ts';

const releases = RELEASES.filter((release) => existsSync(releasedFile(release, 'fence.sql')));

describe.runIf(requireDatabase('postgres')).each(releases)('the PostgreSQL functions of release %s', (release) => {
  const port = useDatabase('postgres');

  it('enforce the fence before and after the current migration', async () => {
    // The program passes only a host to `pg`.
    vi.stubEnv('PGPORT', String(port()));
    onTestFinished(() => void vi.unstubAllEnvs());
    await checkSample(release, ['127.0.0.1'], 'fence');
  });
});
