/** Config file parsing: etcd's format, text encodings, JSON with comments, YAML 1.1, and error messages. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { restoreConfig } from '../../../server/backup/restore-args.ts';
import { optionNames } from '../../../server/config/config-options.ts';
import { ConfigError, loadConfig, type ServerConfig } from '../../../server/config/config.ts';
import { renamedOptions } from '../../../server/config/etcd-options.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-config-file-'));
const path = join(folder, 'quorate.conf.yml');
afterAll(() => rmSync(folder, { recursive: true }));

function load(content: string | Buffer): { readonly config: ServerConfig; readonly warnings: readonly string[] } {
  writeFileSync(path, content);
  const loaded = loadConfig(['--config-file', path], {});
  if (loaded.action !== 'run') throw new Error(`asked for ${loaded.action}`);
  return loaded;
}

function problemsOf(content: string | Buffer): readonly string[] {
  try {
    load(content);
  } catch (error) {
    if (error instanceof ConfigError) return error.problems.map((problem) => problem.replace(path, 'FILE'));
    throw error;
  }
  return [];
}

const etcdFile = `---
# A member of etcd, as its own sample spells it.
name: 'infra1'
data-dir:
snapshot-count: 10000
heartbeat-interval: 200
election-timeout: "2000"   # a string
listen-peer-urls: http://localhost:2380
listen-client-urls: http://localhost:2379,http://127.0.0.1:4001
initial-advertise-peer-urls: http://localhost:2380
initial-cluster: >
  infra1=http://localhost:2380,
  infra2=http://infra2:2380
initial-cluster-token: 1.10
discovery:
proxy: 'off'
max-wals: 5
peer-transport-security:
  cert-file:
  client-cert-auth: true
  allowed-hostname: [a, b]
  auto-tls: false
watch-progress-notify-interval: 300000000000
log-level: DEBUG
log-outputs: [stderr]
`;

describe('an etcd YAML file passed to --config-file', () => {
  it('sets the same options as in etcd, with a warning for each unsupported option', () => {
    const { config, warnings } = load(etcdFile);
    expect(config).toMatchObject({
      name: 'infra1',
      dataDir: './data',
      heartbeatMs: 200,
      electionTimeoutMs: 2000,
      listenClientUrls: [{ host: 'localhost' }, { port: 4001 }],
      initialClusterToken: '1.10',
      watchProgressIntervalMs: 300_000,
      logLevel: 'debug',
      peerTls: { requiresCallerCert: true, allowedHostnames: ['a', 'b'] },
    });
    expect(config.initialCluster.map(({ name }) => name).toSorted()).toEqual(['infra1', 'infra2']);
    const ignored = ['16: proxy', '17: max-wals'];
    expect(warnings).toEqual([
      ...ignored.map((option) => `${path}:${option} is an etcd option that quorate does not support: ignored`),
      expect.stringContaining('certificates are not checked on peer connections'),
    ]);
  });

  it.each<[name: string, content: string | Buffer]>([
    ['with a byte-order mark', `\ufeff${etcdFile}`],
    ['with CRLF line endings', etcdFile.replaceAll('\n', '\r\n')],
    ['with CR line endings', etcdFile.replaceAll('\n', '\r')],
    ['with non-breaking spaces', etcdFile.replaceAll(': ', ':\u00a0')],
    ['with an integer written as 10000.0', etcdFile.replace('10000', '10000.0')],
    ['in UTF-16LE with a byte-order mark', Buffer.from(`\ufeff${etcdFile}`, 'utf16le')],
    ['in UTF-16LE without a byte-order mark', Buffer.from(etcdFile, 'utf16le')],
    ['in UTF-16BE', Buffer.from(`\ufeff${etcdFile}`, 'utf16le').swap16()],
  ])('gives the same configuration when it is saved in a different form: %s', (_, content) => {
    const expected = load(etcdFile);
    expect(load(content)).toEqual(expected);
  });
});

it('a JSON config file may contain comments, tabs and trailing commas', () => {
  const content =
    '// ours\n{\n\t"name": "m1", // "name": "m2"\n\t/* "max-txn-ops": 1 */\n\t"max-txn-ops": "9", # nine\n}\n';
  expect(load(content).config).toMatchObject({ name: 'm1', maxTxnOps: 9 });
  expect(load('{listen-client-urls: http://127.0.0.1:7}').config.listenClientUrls).toMatchObject([{ port: 7 }]);
});

describe('YAML 1.1 syntax in a config file', () => {
  const tls = '  auto-tls: true\n  trusted-ca-file: /ca.pem\n  allowed-cn: a\n';
  const clientSection = `listen-client-urls: https://127.0.0.1:1\nlisten-peer-urls: https://127.0.0.1:2\nclient-transport-security: &tls\n${tls}`;

  it.each<[content: string, same: string]>([
    ['force-new-cluster: no', 'force-new-cluster: false'],
    ['force-new-cluster: On', 'force-new-cluster: true'],
    ['force-new-cluster: y', 'force-new-cluster: true'],
    ['quota-backend-bytes: 8.589934592e+09', 'quota-backend-bytes: 8589934592'],
    ['snapshot-count: 0x4000', 'snapshot-count: 16384'],
    ['snapshot-count: 20_000', 'snapshot-count: 20000'],
    ['watch-progress-notify-interval: 5e+09', 'watch-progress-interval: 5s'],
    ['name: no', 'name: "no"'],
    ['name: 1e3', 'name: "1e3"'],
    ['name: a\n---\n# nothing more\n', 'name: a'],
    [`${clientSection}peer-transport-security: *tls`, `${clientSection}peer-transport-security:\n${tls}`],
    [
      `${clientSection}peer-transport-security:\n  client-cert-auth: false\n  <<: [{ client-cert-auth: true, allowed-cn: b }, *tls]`,
      `${clientSection}peer-transport-security:\n  auto-tls: true\n  trusted-ca-file: /ca.pem\n  allowed-cn: b`,
    ],
  ])('treats the notation %j as equivalent to %j', (content, same) => {
    expect(load(content).config).toEqual(load(same).config);
  });

  it("warns that peer-client-cert-auth, a key of etcd's old sample file, is ignored", () => {
    const { warnings } = load('peer-transport-security:\n  peer-client-cert-auth: false');
    expect(warnings).toEqual([expect.stringContaining('peer-client-cert-auth is an etcd option')]);
  });

  it.each<[content: string, problem: string]>([
    ['name: a\n---\nname: b', 'FILE:2: a second YAML document starts here'],
    ['a: &a\n  b: *a', 'has more than 1000 keys'],
    ['a: &a\n  <<: *a', 'has more than 1000 keys'],
    ['<<: text', 'FILE:1: <<: must be a mapping'],
    ['snapshot-count: 1.5e+00', '1.5e+00'],
    ['snapshot-count: yes', 'yes'],
  ])('rejects extra documents, recursive aliases and values of the wrong type: %j', (content, problem) => {
    expect(problemsOf(content)).toEqual([expect.stringContaining(problem)]);
  });
});

it.each(['', '\n', '# later\n', '---\n'])('the empty config file %j is refused', (content) => {
  expect(problemsOf(content)).toEqual([expect.stringContaining('config file FILE is empty')]);
});

describe('a mapping in place of a value', () => {
  const names = [...optionNames, ...Object.keys(renamedOptions)];

  it.each(['{{ value }}', '{}', '{value}', '\n  value:'])('%j is refused for every option', (value) => {
    const problems = problemsOf(names.map((name) => `${name}: ${value}`).join('\n'));
    expect(problems).toEqual(names.map((name) => expect.stringMatching(`: ${name} (has a|must not be a mapping)`)));
  });

  it.each<[content: string, source: string]>([
    ['client-transport-security: {{ tls }}', '1: client-transport-security'],
    ['peer-transport-security:\n  cert-file: {{ cert }}', '2: peer-transport-security.cert-file'],
    ['client-transport-security: "{{ tls }}"', '1: client-transport-security'],
    ['data-dir: /srv/{{ name }}', '1: data-dir'],
    ['discovery: {{ url }}', '1: discovery'],
    ['{{ settings }}', '1: the file'],
  ])('the unrendered placeholder in %j is refused', (content, source) => {
    expect(problemsOf(content)).toEqual([
      `FILE:${source} has a {{ placeholder }} in place of its value: render the template`,
    ]);
  });

  it('a placeholder is refused in a flag and in a variable too', () => {
    expect(() => loadConfig(['--data-dir={{ dir }}'], {})).toThrow('--data-dir has a {{ placeholder }}');
    for (const name of ['QUORATE_DATA_DIR', 'ETCD_DATA_DIR'])
      expect(() => loadConfig([], { [name]: '{{ dir }}' })).toThrow(`${name} has a {{ placeholder }}`);
  });

  it.each(['client-transport-security: {}', 'peer-transport-security:\n  cert-file:', 'name:', '{}'])(
    'the empty section or value in %j causes no warning',
    (content) => expect(load(content).warnings).toEqual([]),
  );

  it('a restore refuses a placeholder too', () => {
    writeFileSync(path, 'initial-cluster: {{ members }}');
    const host = { environment: {}, printError: () => undefined };
    expect(() => restoreConfig({ others: ['--config-file', path] }, host)).toThrow('initial-cluster has a {{');
  });
});

describe('config file errors', () => {
  it.each<[content: string | Buffer, problem: string]>([
    ['name: a\nlog-levle: info\n', 'FILE:2: log-levle is unknown (did you mean "log-level"?): see --help'],
    ['dataDir: x\n', 'FILE:1: dataDir is unknown (did you mean "data-dir"?): see --help'],
    ['\nmax-txn-ops: 1e9\n', 'FILE:2: max-txn-ops: "1e9": must be an integer from 1 to 65536'],
    [
      'name: a\n\nelection-timeout: 100\n',
      'FILE:3: election-timeout: 100 ms must be at least 5 heartbeats of 100 ms: 500 ms',
    ],
    ['listen-client-urls: https://a:1\n', 'cert-file: is missing: https://a:1 needs a certificate, or auto-tls'],
    [
      'discovery-token: abc\n',
      'FILE:1: discovery-token is not supported: list the members of the cluster in initial-cluster',
    ],
    ['name: [[a]]\n', 'FILE:1: name: must be a string or a list of strings'],
    ['name: a\nname: b\n', 'FILE:2: Map keys must be unique at line 2, column 1'],
    ['name: a\n\tmax-txn-ops: 1\n', 'FILE:2: Tabs are not allowed as indentation at line 2, column 1'],
    ['name=a\n', 'FILE:1: must contain "name: value" lines or one JSON object'],
    ['[]', 'FILE:1: must contain "name: value" lines or one JSON object'],
    [Buffer.from('name: a # für\n', 'latin1'), 'config file FILE: is neither UTF-8 nor UTF-16: save it as UTF-8'],
  ])('the invalid content %j is reported with the message: %s', (content, problem) => {
    expect(problemsOf(content)).toEqual([problem]);
  });

  it('a missing file, a file above 1 MiB and an empty --config-file are rejected', () => {
    expect(problemsOf(' '.repeat(1024 * 1024 + 1))).toEqual(['config file FILE: 1048577 bytes, more than 1048576']);
    const load = (args: readonly string[]) => () => loadConfig(args, {});
    expect(load(['--config-file', join(folder, 'absent.yml')])).toThrow('ENOENT');
    expect(load(['--config-file'])).toThrow('--config-file needs a value');
  });
});
