/** The cluster and TLS mode that quoratectl selects from mixed sources. These tests open no connection. */
import { expect, it } from 'vitest';
import { resolveTarget } from '../../../ctl/inspect/target.ts';
import type { Environment, Host } from '../../../ctl/core/host.ts';
import { ParsedOptions } from '../../../ctl/core/options.ts';
import { flagOf, settingsFrom } from '../../../ctl/settings/settings.ts';

async function select(environment: Environment, current?: string) {
  const opts = new ParsedOptions(new Map(), [...Object.values(flagOf), 'context', 'output']);
  const contexts = { current, byName: new Map([['prod', { endpoints: 'https://prod' }]]) };
  const warnings: string[] = [];
  const host: Partial<Host> = { environment, printError: (text) => void warnings.push(text) };
  return { ...(await resolveTarget(settingsFrom({ opts, environment, contexts }), host as Host)), warnings };
}

it.each([
  [{ ETCDCTL_ENDPOINTS: 'etcd', QUORATE_USER: 'u:p' }, 'ETCDCTL_ENDPOINTS is ignored'],
  [{ ETCDCTL_DISCOVERY_SRV: 'example.test' }, 'is not supported'],
])('quoratectl warns of an ignored ETCDCTL_ variable and uses the default endpoint: %j', async (environment, text) => {
  expect(await select(environment)).toMatchObject({
    addresses: ['127.0.0.1:2379'],
    warnings: [expect.stringContaining(text)],
  });
});

it('ETCDCTL_INSECURE_SKIP_TLS_VERIFY does not disable verification for a saved quoratectl context', async () => {
  expect((await select({ ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'true' }, 'prod')).tls).toEqual({});
});

it('quoratectl passes a password file to the SDK, which reads it again for each login', async () => {
  const passwordFile = import.meta.filename;
  const { auth } = await select({ QUORATE_USER: 'u', QUORATE_PASSWORD_FILE: passwordFile });
  expect(auth).toEqual({ user: 'u', passwordFile });
});
