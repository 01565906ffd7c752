/** Runs the systemd steps of the migration guide on the files of Debian's etcd package. Each machine is a folder. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { hostname, tmpdir } from 'node:os';
import { basename, delimiter, dirname, join, resolve } from 'node:path';
import { parseEnv, promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { type MemberSpec, planMembers, quorateMain, requirePeer } from '../harness/etcd.ts';
import { guideBlock } from '../harness/migration-guide.ts';
import { type RunningProcess, startProcess } from '../harness/process.ts';
import { needsInstalled } from '../harness/requirements.ts';

const ETCD_UNIT = '/lib/systemd/system/etcd.service';
const ETCD_DEFAULTS = '/etc/default/etcd';
const OWN_UNIT = '/etc/systemd/system/quorate.service';
const POLL_OPTIONS = { timeout: 90_000, interval: 500 };
const systemd = resolve(import.meta.dirname, '../../deploy/systemd');

/** Moves the system paths in a file or script into the machine's folder, and removes the parts that need root. */
function confine(text: string, machine: string): string {
  return text
    .replace(/\/(etc|var\/lib|lib\/systemd)\//g, `${machine}$&`)
    .replace('deploy/systemd', systemd)
    .replace(/runuser -u quorate --|-o quorate -g quorate|^systemctl .*/gm, '');
}

/** Returns the command and environment that systemd derives from a unit and its drop-ins. */
async function serviceOf(files: readonly string[]): Promise<{ command: string; args: string[]; env: object }> {
  const text = (await Promise.all(files.map((file) => readFile(file, 'utf8'))))
    .join('\n')
    .replaceAll('%H', hostname())
    .replaceAll('%p', basename(files[0] ?? '', '.service'));
  const settings = (key: string): string[] => text.match(new RegExp(`(?<=^${key}).*`, 'gm')) ?? [];
  const fromFiles = await Promise.all(settings('EnvironmentFile=-').map((file) => readFile(file, 'utf8')));
  const lines = [...settings('Environment='), ...fromFiles.join('\n').split('\n')].filter((line) => /^\w/.test(line));
  const env: Record<string, string> = Object.assign({}, ...lines.map((line) => parseEnv(line)));
  const line = settings('ExecStart=')
    .at(-1)
    ?.replace(/\$\{?(\w+)\}?/g, (_, name: string) => env[name] ?? '');
  const [command = '', ...args] = line?.match(/\S+/g) ?? [];
  return { command, args, env };
}

/** Returns an operator's lines for /etc/default/etcd: variables for m1, quoted flags for m2 and unquoted flags for m3. */
function settingsOf({ name, endpoint, peerUrl, initialCluster }: MemberSpec): string {
  const options = Object.entries({
    'listen-client-urls': `http://${endpoint}`,
    'advertise-client-urls': `http://${endpoint}`,
    'listen-peer-urls': peerUrl,
    'initial-advertise-peer-urls': peerUrl,
    ...(initialCluster.includes(',') && { 'initial-cluster': initialCluster.replace('m1=', `${hostname()}=`) }),
    cors: '*',
  });
  if (name === 'm1')
    return options.map(([key, value]) => `ETCD_${key.toUpperCase().replaceAll('-', '_')}="${value}"\n`).join('');
  const flags = options.map(([key, value]) => `--${key} ${value}`).join(' ');
  // Unlike m1, these members override the unit's variables. etcd refuses a flag whose variable is set.
  return `ETCD_NAME=${name}\nETCD_DATA_DIR=/var/lib/etcd/custom\nDAEMON_ARGS=${name === 'm2' ? `"${flags}"` : flags}\n`;
}

async function createMachine(member: MemberSpec): Promise<void> {
  // Only the package's comments are copied, so that settings of the developer's own etcd never apply.
  const comments = (await readFile(ETCD_DEFAULTS, 'utf8')).replace(/^[^#\n].*/gm, '');
  const files = {
    [ETCD_UNIT]: await readFile(ETCD_UNIT, 'utf8'),
    [ETCD_DEFAULTS]: `${comments}\n${settingsOf(member)}`,
    [OWN_UNIT]: await readFile(join(systemd, 'quorate.service'), 'utf8'),
  };
  for (const [path, text] of Object.entries(files)) {
    await mkdir(join(member.dataDir, dirname(path)), { recursive: true });
    await writeFile(join(member.dataDir, path), confine(text, member.dataDir));
  }
}

const hasPackage = needsInstalled("Debian's etcd-server", existsSync(ETCD_UNIT)) && requirePeer('etcdctl', 'quorate');

it.runIf(hasPackage).each([1, 3])(
  "a migration of %i members from Debian's etcd package keeps data, names and addresses",
  async (size) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-debian-'));
    const running: RunningProcess[] = [];
    const stopAll = (): Promise<unknown> => Promise.all(running.splice(0).map((each) => each.stop()));
    onTestFinished(async () => {
      await stopAll();
      await rm(folder, { recursive: true, force: true });
    });
    await writeFile(join(folder, 'quorate'), `#!/bin/sh\nexec '${process.execPath}' '${quorateMain}' "$@"\n`, {
      mode: 0o755,
    });
    const members = await planMembers(size, folder);
    const PATH = `${folder}${delimiter}${process.env['PATH']}`;
    const shell = async (script: string, member = members[0]): Promise<string> => {
      const env = { PATH, ETCDCTL_ENDPOINTS: `http://${member?.endpoint}` };
      return (await promisify(execFile)('sh', ['-ec', script], { cwd: folder, env })).stdout;
    };

    async function startUnits(...files: readonly string[]): Promise<void> {
      for (const { dataDir, logFile } of members) {
        const service = await serviceOf(files.map((file) => join(dataDir, file)));
        running.push(await startProcess({ ...service, env: { ...service.env, PATH }, logFile }));
      }
      const listed = async (): Promise<unknown> =>
        (await shell(guideBlock('check'))).match(/(?<=started, ).*/g)?.sort();
      const voters = members.map(
        ({ name, peerUrl, endpoint }) => `${name === 'm1' ? hostname() : name}, ${peerUrl}, http://${endpoint}, false`,
      );
      await expect.poll(listed, POLL_OPTIONS).toEqual(voters.sort());
    }

    await Promise.all(members.map(createMachine));
    await startUnits(ETCD_UNIT);
    await shell(`etcdctl put key migrated; ${guideBlock('save')}`);
    for (const member of members)
      await shell(confine(guideBlock('systemd-settings') + guideBlock('systemd-import'), member.dataDir), member);
    await stopAll();
    await startUnits(OWN_UNIT, `${OWN_UNIT}.d/debian-etcd.conf`);
    for (const member of members) expect(await shell('etcdctl get key', member)).toBe('key\nmigrated\n');
  },
);
