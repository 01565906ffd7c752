/** A member on a virtual clock, with `quoratectl`, the console's API and the metrics on its port. */
import { expect, onTestFinished } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import type { Clock } from '../../client/lib/clock.ts';
import type { InProcessMember } from '../../client/transport/memory-transport.ts';
import type { Finding } from '../../ctl/inspect/index.ts';
import { createConfig, startServer, TestClock } from '../../server/index.ts';
import { runCtl } from '../ctl/fake-host.ts';
import { ANY_PORTS } from '../harness/ports.ts';

interface Screen {
  readonly blocks: readonly { readonly kind: string; readonly title?: string; readonly rows?: readonly unknown[] }[];
}

const silent = { debug() {}, info() {}, warn() {}, error() {} };
const password = 'secret';

export async function startTimedMember() {
  // quoratectl compares due times with the real clock. A whole minute fixes when schedules run.
  const clock = new TestClock(new Date(new Date().setSeconds(0, 0)));
  const server = await startServer(createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }), { clock, logger: silent });
  const url = server.clientUrls[0] ?? '';
  const clients: Client[] = [];
  onTestFinished(async () => {
    await Promise.all(clients.map((one) => one.close({ timeout: 0 })));
    await server.stop();
  });
  const client = async (name: string, namespace = 'shop/', waitForOwnLocks = false): Promise<Client> => {
    clients.push(
      await connect(server, { name, clock, logger: silent, waitForOwnLocks, ...(namespace !== '' && { namespace }) }),
    );
    return clients.at(-1) as Client;
  };
  /** Returns a client whose timers and responses stop at `freeze`, as in a process that is killed, or paused until `resume`. */
  const freezable = async (name: string) => {
    let due: (() => void)[] | undefined;
    const whenRunning = (run: () => void): void => {
      if (due === undefined) run();
      else due.push(run);
    };
    const own: Clock = {
      now: () => clock.now(),
      wallTime: () => clock.wallTime(),
      defer: (callback) => clock.defer(callback),
      setTimer: (callback, ms) => {
        let isCanceled = false;
        const timer = clock.setTimer(() => whenRunning(() => isCanceled || callback()), ms);
        return { cancel: () => ((isCanceled = true), timer.cancel()) };
      },
    };
    const inProcess: InProcessMember = {
      unary: (method, request, options, done) =>
        server.inProcess.unary(method, request, options, (...result) => whenRunning(() => done(...result))),
      stream: (method, metadata, handler) =>
        server.inProcess.stream(method, metadata, {
          onMessage: (bytes) => whenRunning(() => handler.onMessage(bytes)),
          onEnd: (status) => whenRunning(() => handler.onEnd(status)),
        }),
    };
    const app = await connect({ ...server, inProcess }, { name, clock: own, logger: silent, namespace: 'shop/' });
    clients.push(app);
    const resume = (): void => {
      const late = due ?? [];
      due = undefined;
      for (const run of late) run();
    };
    onTestFinished(resume);
    return { app, freeze: (): void => void (due ??= []), resume };
  };
  const post = (path: string, body: object, cookie = '') =>
    fetch(`${url}/console/api/${path}`, {
      method: 'POST',
      headers: { 'quorate-console': '1', cookie },
      body: JSON.stringify(body),
    });

  /** Returns the tools of one user, or of an anonymous one. */
  const toolsOf = async (user?: string) => {
    const login = user && (await post('login', { user, password }));
    const cookie = login ? login.headers.get('set-cookie')?.split(';')[0] : '';
    const ctl = (...args: string[]) =>
      runCtl([...args, ...(user ? ['--user', `${user}:${password}`] : [])], {
        environment: { QUORATE_ENDPOINTS: url },
      });
    const json = async (...args: string[]) => JSON.parse((await ctl(...args, '-o', 'json')).output);
    const call = async (path: string, params: object) => {
      const response = await post(path, params, cookie);
      return { status: response.status, text: await response.text() };
    };
    const screen = async (name: string, params: object = {}): Promise<Screen> => {
      const { status, text } = await call(`view/${name}`, params);
      expect(status, text).toBe(200);
      return JSON.parse(text).screen;
    };
    /** Returns the findings about work and locks. Those about the member depend on the load of the machine. */
    const findings = async (): Promise<readonly Finding[]> =>
      ((await json('doctor')).findings as Finding[]).filter(({ subjects = [] }) =>
        subjects.some(({ kind }) => kind !== 'member' && kind !== 'store'),
      );
    return { ctl, json, call, screen, findings };
  };

  /** Adds users with one permission for each of their prefixes, and enables authentication. */
  const enableAuth = async (users: Readonly<Record<string, readonly ['read' | 'readwrite', ...string[]]>>) => {
    const { admin } = await client('admin', '');
    await admin.users.add('root', password);
    await admin.users.grantRole('root', 'root');
    for (const [user, [right, ...prefixes]] of Object.entries(users)) {
      await admin.roles.add(user);
      for (const prefix of prefixes) await admin.roles.grantPermission(user, right, { prefix });
      await admin.users.add(user, password);
      await admin.users.grantRole(user, user);
    }
    await admin.auth.enable();
  };
  const metrics = async (): Promise<string> => (await fetch(`${url}/metrics`)).text();
  return { server, url, clock, client, freezable, toolsOf, enableAuth, metrics, ...(await toolsOf()) };
}

export const tablesOf = ({ blocks }: Screen): Screen['blocks'] => blocks.filter((block) => block.kind === 'table');
/** The `revision` of a bulk action that includes every job. */
export const ANY_REVISION = `${2 ** 40}`;
export const hang = (): Promise<never> => new Promise(() => undefined);
export const inBackground = (work: Promise<unknown>): void => void work.catch(() => undefined);
