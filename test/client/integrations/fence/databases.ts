/**
 * Starts real databases as child processes on a free loopback port, each with a temporary data directory. It never
 * touches a database that the machine runs as a service.
 */
import { execFile } from 'node:child_process';
import { chownSync, existsSync, readdirSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll } from 'vitest';
import { freePort } from '../../../harness/ports.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { needsInstalled } from '../../../harness/requirements.ts';

const run = promisify(execFile);
const readyTimeoutMs = 60_000;
const postgresFolder = '/usr/lib/postgresql';

export type Database = 'mariadb' | 'pgbouncer' | 'postgres' | 'redis' | 'redis cluster' | 'redis sentinel';

interface Command {
  readonly command: string;
  readonly args: readonly string[];
}

interface Recipe {
  /** The Debian package that provides the database. */
  readonly package: string;
  readonly program: string;
  /** Initializes the data directory before the first start. */
  prepare?(folder: string): Promise<void>;
  /** `upstream` is the port of the database behind a proxy. */
  start(folder: string, port: number, upstream?: number): Command | Promise<Command>;
  /** A signal that stops the database even while clients are connected. */
  readonly stopSignal: NodeJS.Signals;
  /** Returns whether the database accepts commands. Its port may open earlier than that. */
  isReady(port: number, log: string): Promise<boolean>;
}

const recipes: Readonly<Record<Database, Recipe>> = {
  postgres: {
    package: 'postgresql',
    program: 'postgres',
    async prepare(folder) {
      if (isRoot) chownSync(folder, ...(await idsOf('postgres')));
      const args = [
        '-D',
        join(folder, 'data'),
        '-U',
        'postgres',
        '-A',
        'trust',
        '-E',
        'UTF8',
        '--locale=C',
        '--no-sync',
      ];
      const { command, args: all } = asPostgres(join(programFolder('postgres'), 'initdb'), args);
      await run(command, all, { cwd: folder });
    },
    start: (folder, port) =>
      asPostgres(join(programFolder('postgres'), 'postgres'), [
        ...['-D', join(folder, 'data'), '-p', String(port), '-h', '127.0.0.1', '-k', folder],
        ...['-c', 'fsync=off', '-c', 'max_connections=50'],
      ]),
    stopSignal: 'SIGINT',
    isReady: async (_port, log) => log.includes('database system is ready to accept connections'),
  },
  // A proxy in transaction mode, for the role `app`.
  pgbouncer: {
    package: 'pgbouncer',
    program: 'pgbouncer',
    async start(folder, port, upstream) {
      if (isRoot) chownSync(folder, ...(await idsOf('postgres')));
      const lines = [
        ...['[databases]', `* = host=127.0.0.1 port=${upstream} user=app`, '[pgbouncer]', 'pool_mode = transaction'],
        ...['listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir =', 'auth_type = any'],
      ];
      await writeFile(join(folder, 'pgbouncer.ini'), lines.join('\n'));
      return asPostgres(join(programFolder('pgbouncer'), 'pgbouncer'), [join(folder, 'pgbouncer.ini')]);
    },
    stopSignal: 'SIGTERM',
    isReady: (port) => isOpen(port),
  },
  mariadb: {
    package: 'mariadb-server',
    program: 'mariadbd',
    async prepare(folder) {
      const args = ['--no-defaults', `--datadir=${join(folder, 'data')}`, '--skip-test-db', `--tmpdir=${folder}`];
      const auth = '--auth-root-authentication-method=normal';
      await run('mariadb-install-db', [...args, auth, ...asRoot], { cwd: folder });
    },
    start: (folder, port) => ({
      command: join(programFolder('mariadbd'), 'mariadbd'),
      args: [
        ...['--no-defaults', `--datadir=${join(folder, 'data')}`, `--tmpdir=${folder}`, `--port=${port}`],
        ...['--bind-address=127.0.0.1', `--socket=${join(folder, 'socket')}`, `--pid-file=${join(folder, 'pid')}`],
        ...['--skip-name-resolve', '--innodb-flush-log-at-trx-commit=0', '--innodb-buffer-pool-size=32M', ...asRoot],
        ...['--log-bin=changes', '--binlog-format=ROW', '--server-id=1'],
      ],
    }),
    stopSignal: 'SIGTERM',
    isReady: async (_port, log) => log.includes('ready for connections'),
  },
  redis: {
    package: 'redis-server',
    program: 'redis-server',
    start: (folder, port) => ({
      command: join(programFolder('redis-server'), 'redis-server'),
      args: ['--port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', '', '--appendonly', 'no'],
    }),
    stopSignal: 'SIGTERM',
    isReady: (port) => isOpen(port),
  },
  // The sentinel monitors no server until a test sends SENTINEL MONITOR.
  'redis sentinel': {
    package: 'redis-server',
    program: 'redis-server',
    prepare: (folder) => writeFile(join(folder, 'sentinel.conf'), ''),
    start: (folder, port) => ({
      command: join(programFolder('redis-server'), 'redis-server'),
      args: [join(folder, 'sentinel.conf'), '--sentinel', '--port', String(port), '--bind', '127.0.0.1'],
    }),
    stopSignal: 'SIGTERM',
    isReady: (port) => isOpen(port),
  },
  // A single node that owns all hash slots, which is enough to test cluster clients.
  'redis cluster': {
    package: 'redis-server',
    program: 'redis-server',
    async prepare(folder) {
      const node = `${'1'.repeat(40)} 127.0.0.1:0@0 myself,master - 0 0 0 connected 0-16383`;
      await writeFile(join(folder, 'nodes.conf'), `${node}\nvars currentEpoch 0 lastVoteEpoch 0\n`);
    },
    start: async (folder, port) => ({
      command: join(programFolder('redis-server'), 'redis-server'),
      args: [
        ...['--port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', '', '--appendonly', 'no'],
        ...['--cluster-enabled', 'yes', '--cluster-port', String(await freePort())],
        ...['--cluster-announce-ip', '127.0.0.1'],
      ],
    }),
    stopSignal: 'SIGTERM',
    isReady: async (_port, log) => log.includes('Cluster state changed: ok'),
  },
};

/**
 * Returns whether the databases are installed, for `describe.skipIf(!requireDatabase('redis'))`. With QUORATE_CI=1 it
 * throws instead, so that CI never skips a suite silently.
 */
export function requireDatabase(...names: readonly Database[]): boolean {
  const missing = names.filter((name) => findDirectory(recipes[name].program) === undefined);
  const packages = missing.map((name) => recipes[name].package);
  return needsInstalled(`${missing.join(', ')} (Debian: ${packages.join(', ')})`, missing.length === 0);
}

/** Starts the database before the suite and stops it afterwards. Returns a getter for its port on 127.0.0.1. */
export function useDatabase(name: Database, upstream?: () => number): () => number {
  let database: { readonly port: number; stop(): Promise<void> } | undefined;
  beforeAll(async () => {
    database = await startDatabase(name, upstream?.());
  });
  afterAll(() => database?.stop());
  return () => {
    if (database === undefined) throw new Error(`${name} is not started yet`);
    return database.port;
  };
}

/** `extraArgs` follow the server's usual arguments, and so override its settings. */
export async function startDatabase(
  name: Database,
  upstream?: number,
  extraArgs: readonly string[] = [],
): Promise<{ readonly port: number; stop(): Promise<void> }> {
  const recipe = recipes[name];
  const folder = await mkdtemp(join(tmpdir(), `quorate-test-${name}-`));
  const remove = (): Promise<void> => rm(folder, { recursive: true, force: true });
  await recipe.prepare?.(folder);
  const port = await freePort();
  const { command, args } = await recipe.start(folder, port, upstream);
  const server = await startProcess({ command, args: [...args, ...extraArgs], logFile: join(folder, 'log') });
  const stop = async (): Promise<void> => {
    server.signal(recipe.stopSignal);
    await Promise.race([server.exited, delay(5_000, undefined, { ref: false })]);
    await server.stop();
    await remove();
  };
  try {
    await untilReady(recipe, server, port);
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, stop };
}

async function untilReady(recipe: Recipe, server: RunningProcess, port: number): Promise<void> {
  const deadline = Date.now() + readyTimeoutMs;
  while (server.exit() === undefined && Date.now() < deadline) {
    if (await recipe.isReady(port, server.logTail(100))) return;
    await delay(20);
  }
  throw new Error(`${recipe.program} does not serve; the end of its log:\n${server.logTail()}`);
}

function isOpen(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    const end = (isThere: boolean) => (): void => {
      socket.destroy();
      resolve(isThere);
    };
    socket.once('connect', end(true));
    socket.once('error', end(false));
  });
}

const isRoot = process.getuid?.() === 0;
/** MariaDB runs as root only with this flag. PostgreSQL never runs as root. */
const asRoot = isRoot ? ['--user=root'] : [];

/**
 * Closes the inherited file descriptors above 2, and then runs its arguments. PostgreSQL refuses to start with about
 * 1,000 of them. With conda-forge's Node.js, every closed gRPC channel leaves one until it is garbage collected.
 */
const closeInherited = 'for fd in $(ls /dev/fd); do ((fd > 2)) && exec {fd}>&-; done; exec "$@"';

function asPostgres(command: string, args: readonly string[]): Command & { readonly args: string[] } {
  // Both wrappers exec the program, so that signals reach the database itself.
  const become = isRoot ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups', '--inh-caps=-all'] : [];
  return { command: 'bash', args: ['-c', closeInherited, 'bash', ...become, command, ...args] };
}

async function idsOf(user: string): Promise<[uid: number, gid: number]> {
  const [uid, gid] = await Promise.all(['-u', '-g'].map(async (flag) => (await run('id', [flag, user])).stdout));
  return [Number(uid), Number(gid)];
}

/** Finds the directory of a program. Debian installs PostgreSQL outside PATH, in one directory per version. */
function findDirectory(program: string): string | undefined {
  const versions = existsSync(postgresFolder) ? readdirSync(postgresFolder) : [];
  const folders = [
    ...(process.env['PATH'] ?? '').split(delimiter),
    '/usr/sbin',
    ...versions.map((version) => join(postgresFolder, version, 'bin')),
  ];
  return folders.find((folder) => existsSync(join(folder, program)));
}

function programFolder(program: string): string {
  const folder = findDirectory(program);
  if (folder === undefined) throw new Error(`${program} is not installed`);
  return folder;
}
