/** Uses strace to check the order in which a real member writes, fsyncs and responds. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Client, connect, get, put } from '../../../client/index.ts';
import { until } from '../../harness/cluster.ts';
import {
  memberArguments,
  type MemberSpec,
  planMembers,
  quorateMain,
  requirePeer,
  untilServing,
} from '../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../harness/process.ts';
import { ENGINES } from './member-kit.ts';
import { checkSyncOrder, TRACED_CALLS } from './system-calls.ts';

/** The number of concurrent writes, so that they share batches and fsyncs. */
const AT_ONCE = 8;
const ROUNDS = 6;
const VALUE_CHARS_MAX = 65_536;

describe.runIf(requirePeer('quorate', 'strace'))('a member under strace', () => {
  let root: string;
  let spec: MemberSpec;
  let running: RunningProcess | undefined;

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'quorate-calls-'));
    [spec] = (await planMembers(1, root)) as [MemberSpec];
  });
  afterEach(async () => {
    await running?.stop();
    await rm(root, { recursive: true });
  });

  /** Starts a traced member. The tracer runs as a separate process, so the returned PID is the member's own. */
  const start = async (trace: string, engine: string): Promise<RunningProcess> => {
    const tracer = ['-D', '-f', '-yy', '-s', String(VALUE_CHARS_MAX), '-e', `trace=${TRACED_CALLS}`, '-o', trace];
    const member = [process.execPath, quorateMain, ...memberArguments(spec), `--storage-engine=${engine}`];
    running = await startProcess({ command: 'strace', args: [...tracer, ...member], logFile: spec.logFile });
    await untilServing(running, spec.endpoint);
    return running;
  };

  /** Writes values with requests whose responses contain the written value. */
  const write = async (client: Client, boot: number): Promise<void> => {
    for (let round = 0; round < ROUNDS; round += 1) {
      const values = Array.from({ length: AT_ONCE }, (_, place) => `value-${boot}${round}${place}-end`);
      await Promise.all(
        values.map((value, place) =>
          client
            .txn()
            .then(put(`k${place}`, value), get(`k${place}`))
            .commit(),
        ),
      );
    }
  };

  it.each(ENGINES)('fsyncs every write before it responds, also after a SIGKILL and restart: %s', async (engine) => {
    for (const [boot, signal] of (['SIGKILL', 'SIGTERM'] as const).entries()) {
      const trace = join(root, `trace-${boot}`);
      const member = await start(trace, engine);
      const client = await connect(spec.endpoint);
      await write(client, boot);
      await client.close();
      member.signal(signal);
      await member.exited;
      const whole = await until('the end of the trace', 60_000, async () => {
        const text = await readFile(trace, 'utf8');
        return new RegExp(`^${member.pid} +\\+{3} `, 'm').test(text) ? text : undefined;
      });
      const { problems, answered } = checkSyncOrder(
        whole.split('\n'),
        spec.dataDir,
        new RegExp(`value-${boot}\\d+-end`),
      );
      expect(problems).toEqual([]);
      expect(answered.size).toBe(AT_ONCE * ROUNDS);
    }
  });
});
