import { describe, expect, it } from 'vitest';
import { encodeJob } from '../../../common/recipes/queue.ts';
import { byteStringFrom } from '../../../server/lib/bytes.ts';
import { USUAL_BUDGET } from '../../../server/lib/memory-budget.ts';
import { INDEXED_QUEUES_MAX, JobIndex } from '../../../server/member/job-index.ts';
import type { Command } from '../../../server/state/model/command.ts';
import { prefixKeyRange } from '../../../server/state/model/key-range.ts';
import type { Event } from '../../../server/state/model/result.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';

const QUEUE = 'queue/q/';
const jobOf = (id: string, groupId?: string): string =>
  byteStringFrom(encodeJob({ id, groupId, failures: 0, losses: 0, payload: Buffer.from('1') }));

class FakeNode {
  machine = StateMachine.create({ members: [] });
  applied: (events: readonly Event[]) => void = () => undefined;
  reloaded: () => void = () => undefined;
  slices = 0;
  readonly heap = {
    limitBytes: 100,
    retainedBytes: 0,
    deletingBytes: 0,
    budget: { ...USUAL_BUDGET, indexedJobsMax: 10_000 },
  };
  readonly index = new JobIndex(
    this,
    {
      defer: (work: () => void) => {
        this.slices += 1;
        setImmediate(work);
      },
    },
    this.heap,
  );

  onEvents(applied: (events: readonly Event[]) => void, reloaded = () => {}): void {
    Object.assign(this, { applied, reloaded });
  }

  put(key: string, value: string): void {
    this.#apply({ kind: 'put', key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false });
  }

  fill(prefix: string, jobs: number): void {
    for (let at = 0; at < jobs; at += 1) this.put(`${prefix}ready/${String(at).padStart(5, '0')}`, jobOf(`job${at}`));
  }

  delete(prefix: string): void {
    this.#apply({ kind: 'deleteRange', ...prefixKeyRange(prefix), prevKv: false });
  }

  /** Returns the key of the job without the prefix. */
  async find(id: string, prefix = QUEUE): Promise<string> {
    const found = await this.index.find(prefix, byteStringFrom(Buffer.from(id)));
    return typeof found === 'string' ? found : found.key.slice(prefix.length);
  }

  #apply(command: Command): void {
    this.applied(this.machine.apply(command).events);
  }
}

describe('JobIndex', () => {
  it.each(['plain', 'é😀', 'a"b\\\n', 'queue'])('follows the job %j through its states', async (id) => {
    const node = new FakeNode();
    const prefix = `queue/outer/${QUEUE}`;
    expect(await node.find(id, prefix)).toBe('absent');
    for (const key of ['delayed/1/1', 'waiting/g/1', 'ready/1/g', 'active/c/0000', 'dead/queue/1']) {
      node.put(prefix + key, jobOf(id, 'g'));
      expect([await node.find(id, prefix), await node.find(id, 'queue/outer/')]).toEqual([key, 'absent']);
      node.delete(prefix + key);
    }
    expect([await node.find(id, prefix), node.index.size]).toEqual(['absent', 0]);
  });

  it('handles a refilled slot, two jobs with one ID, a rerun, and the values of other programs', async () => {
    const node = new FakeNode();
    node.put(`${QUEUE}ready/1`, jobOf('twice'));
    node.put(`${QUEUE}ready/2`, '{ "losses": 0, "failures": 0, "id": "foreign" }\n1');
    node.put(`${QUEUE}ready/3`, 'no job');
    node.put(`${QUEUE}ids/rerun`, jobOf('rerun'));
    expect([await node.find('foreign'), await node.find('rerun')]).toEqual(['ready/2', 'absent']);
    node.put(`${QUEUE}active/c/0000`, jobOf('twice'));
    expect(await node.find('twice')).toBe('active/c/0000');
    node.put(`${QUEUE}active/c/0000`, jobOf('next'));
    expect([await node.find('twice'), await node.find('next'), node.index.size]).toEqual([
      'ready/1',
      'active/c/0000',
      3,
    ]);
  });

  it('scans a queue once, in slices, and misses no job that moves meanwhile', async () => {
    const node = new FakeNode();
    node.fill(QUEUE, 5_000);
    expect(node.index.size).toBe(0);
    const finding = Promise.all([node.find('job4999'), node.find('job0')]);
    node.delete(`${QUEUE}ready/04999`);
    node.put(`${QUEUE}ready/+`, jobOf('job4999'));
    node.delete(`${QUEUE}ready/00000`);
    expect(await finding).toEqual(['ready/+', 'absent']);
    expect([await node.find('job2500'), node.slices, node.index.size]).toEqual(['ready/02500', 2, 4_999]);
  });

  it('starts again after a snapshot', async () => {
    const [node, other] = [new FakeNode(), new FakeNode()];
    node.put(`${QUEUE}ready/1`, jobOf('a'));
    other.put(`${QUEUE}delayed/1/1`, jobOf('a'));
    await node.find('a');
    node.machine = other.machine;
    node.reloaded();
    expect([await node.find('a'), node.index.size]).toEqual(['delayed/1/1', 1]);
  });

  it('stays within its budget, and drops the queue with the oldest search first', async () => {
    const node = new FakeNode();
    node.heap.budget.indexedJobsMax = 10;
    for (const [name, jobs] of Object.entries({ a: 3, b: 4, c: 5, large: 11 })) node.fill(`queue/${name}/`, jobs);
    for (const name of ['a', 'b', 'a', 'c']) await node.find('job0', `queue/${name}/`);
    expect([await node.find('job0', 'queue/large/'), node.index.size]).toEqual(['unindexed', 8]);
    node.fill('queue/c/', 11);
    expect([node.index.size, await node.find('job0', 'queue/b/')]).toEqual([0, 'ready/00000']);
  });

  it('holds a limited number of queues, and no other prefix', async () => {
    const node = new FakeNode();
    for (let at = 0; at <= INDEXED_QUEUES_MAX; at += 1) {
      node.fill(`queue/${at}/`, 1);
      await node.find('job0', `queue/${at}/`);
    }
    const others = [await node.find('a', 'config/'), await node.find('a', 'n'.repeat(512) + QUEUE)];
    expect([node.index.size, ...others]).toEqual([INDEXED_QUEUES_MAX, 'unindexed', 'unindexed']);
  });

  it('frees its memory before the heap is full', async () => {
    const node = new FakeNode();
    node.fill(QUEUE, 3);
    await node.find('job0');
    node.heap.retainedBytes = 70;
    node.put('data', '');
    expect([node.index.size, await node.find('job0')]).toEqual([0, 'unindexed']);
  });
});
