import { afterEach, describe, expect, it, vi } from 'vitest';
import { connect } from '../../../client/index.js';
import { silentLogger } from '../../../client/lib/logger.js';

afterEach(() => void vi.unstubAllEnvs());

/** Returns the warnings of `connect()`. Its signal is already aborted, so it opens no connection. */
async function warningsWith(variables: Readonly<Record<string, string>>): Promise<readonly string[]> {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  await expect(connect(undefined, { logger, signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'CANCELED' });
  return warnings;
}

describe('connect() without endpoints', () => {
  it('warns that it ignores QUORATE_USER and QUORATE_PASSWORD if the endpoints come from ETCDCTL_ENDPOINTS', async () => {
    const variables = { ETCDCTL_ENDPOINTS: '127.0.0.1:1', QUORATE_USER: 'alice', QUORATE_PASSWORD: 'secret' };
    expect(await warningsWith(variables)).toEqual([
      expect.stringContaining('ignoring QUORATE_USER, QUORATE_PASSWORD:'),
    ]);
  });

  it.each(['QUORATE', 'ETCDCTL'])(
    'logs no warning about ignored variables if only %s_* environment variables are set',
    async (prefix) => {
      expect(await warningsWith({ [`${prefix}_ENDPOINTS`]: '127.0.0.1:1', [`${prefix}_USER`]: 'a:b' })).toEqual([]);
    },
  );
});
