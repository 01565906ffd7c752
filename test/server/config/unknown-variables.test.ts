/** Tests which unknown environment variables stop a member. */
import { expect, it } from 'vitest';
import { loadConfig } from '../../../server/config/config.ts';

it.each([
  'QUORATE_ROOT_PASSWORD_FILE',
  'QUORATE_SERVICE_PASSWORD',
  'QUORATE_CLIENT_CERT',
  'QUORATE_CA_FILE',
  'QUORATE_CRL',
  'QUORATE_TLS',
  'QUORATE_ENABLE_AUTH',
  'quorate_client_cert_auth',
  'QUORATE_INITIAL_ROOT_PASWORD_FILE',
  'QUORATE_DATADIR',
  'QUORATE_DATA_DIRECTORY',
  'QUORATE_CONFIGFILE',
  'ETCD_ROOT_PASWORD',
])('the unknown variable %s is refused unless it is empty, and its value is not printed', (name) => {
  const message = new RegExp(
    `^invalid configuration:\\n  ${name} is not a known [^:]*: correct its name, or unset it$`,
  );
  expect(() => loadConfig([], { [name]: 's3cret' })).toThrow(message);
  // Docker's --env-file keeps the quotes of `NAME=""`.
  for (const empty of ['', ' ', '""']) expect(loadConfig([], { [name]: empty })).toMatchObject({ warnings: [] });
});

it.each(['QUORATE', 'QUORATE_AUTH', 'QUORATE_TLS', 'QUORATE_CERT_MANAGER', 'ETCD_TLS'])(
  'the variables of a Kubernetes Service with the prefix %s cause no warning',
  (prefix) => {
    const ofPort = ['', '_PROTO', '_PORT', '_ADDR'].map((suffix) => `PORT_2379_TCP${suffix}`);
    const names = ['SERVICE_HOST', 'SERVICE_PORT', 'SERVICE_PORT_CLIENT_TLS', 'PORT', ...ofPort];
    const environment = Object.fromEntries(names.map((name) => [`${prefix}_${name}`, '1']));
    expect(loadConfig([], environment)).toMatchObject({ warnings: [] });
  },
);

it.each(['QUORATE_CI', 'QUORATE_CRASH_LOG', 'QUORATE_ENV_FILE', 'QUORATE_DATADIR', 'ETCD_PASSWORD', 'ETCD_CA_FILE'])(
  'the variable %s of another program only causes a warning',
  (name) => {
    expect(loadConfig([], { [name]: '1', QUORATE_DATA_DIR: ':memory:' })).toMatchObject({
      warnings: [expect.stringMatching(`^${name} .*: ignored$`)],
    });
  },
);
