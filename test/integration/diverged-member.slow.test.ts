/** Injects a bug that makes one member's state diverge, and tests detection and recovery. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../client/index.ts';
import { createConfig } from '../../server/config/config.ts';
import type { ExitReason } from '../../server/host/exit-codes.ts';
import { type Logger, silentLogger } from '../../server/lib/logger.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { startServer } from '../../server/server.ts';
import { StateMachine } from '../../server/state/state-machine.ts';
import { memberFlags } from '../harness/member-flags.ts';
import { freePort } from '../harness/ports.ts';

type Options = Readonly<Record<string, string | number | boolean>>;

const apply = Reflect.get(StateMachine.prototype, 'apply') as StateMachine['apply'];
let folder: string;
let running: RunningServer[] = [];
let lines: string[] = [];
const log = (text: string): void => void lines.push(text);
const logger: Logger = { ...silentLogger, info: log, warn: log, error: log };

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-differing-'));
  lines = [];
});

afterEach(async () => {
  StateMachine.prototype.apply = apply;
  await Promise.all(running.map((server) => server.stop()));
  running = [];
  rmSync(folder, { recursive: true });
});

async function membersOf(names: readonly string[]): Promise<readonly Options[]> {
  const urls: Record<string, string> = {};
  for (const name of names) urls[name] = `http://127.0.0.1:${await freePort()}`;
  return names.map((name) => ({
    ...memberFlags(name, urls),
    'data-dir': join(folder, name),
  }));
}

async function start(options: Options, signal?: AbortSignal): Promise<RunningServer> {
  const server = await startServer(createConfig(options), { logger, ...(signal && { signal }) });
  running.push(server);
  return server;
}

/** Makes one member apply a put with a wrong value. */
async function misapply(servers: readonly RunningServer[]): Promise<void> {
  const appliedBy: StateMachine[] = [];
  StateMachine.prototype.apply = function (command, ...rest) {
    if (command.kind !== 'put' || command.value !== 'right') return apply.call(this, command, ...rest);
    appliedBy.push(this);
    return apply.call(this, this === appliedBy[0] ? { ...command, value: 'wrong' } : command, ...rest);
  };
  const client = await connect(servers.flatMap(({ clientUrls }) => clientUrls));
  try {
    const { revision } = await client.kv.put('k', 'right');
    // The compaction triggers a state hash comparison, which may stop the member before it responds.
    await client.kv.compact(revision, { timeout: 1000 }).catch(() => undefined);
  } finally {
    await client.close();
  }
}

/** Reads the test key through this member. */
async function valueAt(server: RunningServer): Promise<string> {
  const client = await connect(server);
  try {
    return Buffer.from((await client.kv.get('k'))?.value ?? []).toString();
  } finally {
    await client.close();
  }
}

it("a member whose data differs from the majority's stops, and gets the leader's data after a restart", async () => {
  const members = await membersOf(['a', 'b', 'c']);
  const servers = await Promise.all(members.map((options) => start(options)));
  await misapply(servers);
  const ends = servers.map(async ({ done }, place): Promise<[number, ExitReason]> => [place, await done]);
  const [place, reason] = await Promise.race(ends);
  expect(reason).toBe('stateDiffers');
  StateMachine.prototype.apply = apply;
  const again = await start(members[place] ?? {});
  expect(lines).toContain('the state was replaced by that of the leader');
  expect(await valueAt(again)).toBe('right');
  for (const [at, server] of servers.entries()) if (at !== place) expect(await valueAt(server)).toBe('right');
});

it('if the members of a two-member cluster diverge, both stop until one is started with --force-new-cluster', {
  tags: 'expensive',
  timeout: 30_000,
}, async () => {
  const members = await membersOf(['a', 'b']);
  const servers = await Promise.all(members.map((options) => start(options)));
  await misapply(servers);
  expect(await Promise.all(servers.map(({ done }) => done))).toEqual(['stateDiffers', 'stateDiffers']);
  StateMachine.prototype.apply = apply;
  const stop = new AbortController();
  const waiting = start(members[0] ?? {}, stop.signal);
  await expect.poll(() => lines.some((line) => line.startsWith("this member's state has diverged"))).toBe(true);
  stop.abort();
  await expect(waiting).rejects.toMatchObject({ reason: 'stopped' });
  const alone = await start({ ...members[0], 'force-new-cluster': true });
  expect(['right', 'wrong']).toContain(await valueAt(alone));
  await alone.stop();
  // The forced state stays accepted on later starts without the flag.
  expect(['right', 'wrong']).toContain(await valueAt(await start(members[0] ?? {})));
});
