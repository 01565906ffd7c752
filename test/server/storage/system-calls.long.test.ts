/** Uses strace to check the order in which a real member writes, fsyncs and responds. */
import { randomBytes } from 'node:crypto';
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
import { checkSyncOrder, TRACED_CALLS } from './system-calls.ts';

/** The number of concurrent writes, so that they share batches and fsyncs. */
const AT_ONCE = 8;
const ROUNDS = 25;
/** The padding fills segments, and its random bytes keep RocksDB from compressing the values in its tables. */
const PADDING_BYTES = 30_000;
const TRACED_CHARS_MAX = 1_100_000;
const TRIMMING = ['--snapshot-count=20', '--snapshot-catchup-entries=0'];

const padded = (value: string): string => value + randomBytes(PADDING_BYTES).toString('base64');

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
  const start = async (trace: string): Promise<RunningProcess> => {
    const tracer = ['-D', '-f', '-yy', '-s', String(TRACED_CHARS_MAX), '-e', `trace=${TRACED_CALLS}`, '-o', trace];
    const member = [process.execPath, quorateMain, ...memberArguments(spec), ...TRIMMING];
    running = await startProcess({ command: 'strace', args: [...tracer, ...member], logFile: spec.logFile });
    await untilServing(running, spec.endpoint);
    return running;
  };

  /** Writes values with requests whose responses contain the written value. */
  const write = async (client: Client, boot: number): Promise<void> => {
    for (let round = 0; round < ROUNDS; round += 1) {
      const values = Array.from({ length: AT_ONCE }, (_, place) => `value-${boot}-${round}-${place}-end`);
      await Promise.all(
        values.map((value, place) =>
          client
            .txn()
            .then(put(`k${place}`, padded(value)), get(`k${place}`))
            .commit(),
        ),
      );
    }
  };

  it('responds after one synced write, and trims after a synced flush, also after a SIGKILL and restart', async () => {
    for (const [boot, signal] of (['SIGKILL', 'SIGTERM'] as const).entries()) {
      const trace = join(root, `trace-${boot}`);
      const member = await start(trace);
      const client = await connect(spec.endpoint);
      await write(client, boot);
      await client.close();
      member.signal(signal);
      await member.exited;
      const whole = await until('the end of the trace', 60_000, async () => {
        const text = await readFile(trace, 'utf8');
        return new RegExp(`^${member.pid} +\\+{3} `, 'm').test(text) ? text : undefined;
      });
      const { problems, answered, syncedWrites, deletedSegments } = checkSyncOrder(
        whole.split('\n'),
        spec.dataDir,
        new RegExp(`value-${boot}-\\d+-\\d+-end`),
      );
      expect(problems).toEqual([]);
      expect(answered.size).toBe(AT_ONCE * ROUNDS);
      expect([syncedWrites.size, new Set(syncedWrites.values())]).toEqual([answered.size, new Set([1])]);
      expect(deletedSegments).toBeGreaterThan(0);
    }
  });
});
