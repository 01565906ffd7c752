import { describe, expect, it } from 'vitest';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { RequestMemory } from '../../../server/lib/request-memory.ts';

const MIB = 1024 * 1024;
const withCode = (code: string): Error => expect.objectContaining({ code }) as Error;

/** Returns a heap of which 100 MiB are free: 60 for large requests, and 75 for small ones. */
function nearlyFull() {
  const heap = new HeapAccount(1_000 * MIB);
  const state = { heapBytes: 880 * MIB - heap.budget.baseBytes, deletableKeys: 0 };
  heap.track(() => state);
  return { heap, state };
}

describe('RequestMemory (heap reserved for one request)', () => {
  it('throws RESPONSE_TOO_LARGE if a response can never fit, and TOO_MANY_REQUESTS if it may fit later', () => {
    const { heap } = nearlyFull();
    const [first, second] = [new RequestMemory(heap), new RequestMemory(heap)];
    expect(() => first.reserve(61 * MIB)).toThrow(withCode('RESPONSE_TOO_LARGE'));
    first.reserve(40 * MIB);
    expect(() => second.reserve(40 * MIB)).toThrow(withCode('TOO_MANY_REQUESTS'));
    first.close();
    second.reserve(40 * MIB);
  });

  it('rejects a low-priority request but admits a small normal one when the heap is nearly full', () => {
    const { heap } = nearlyFull();
    new RequestMemory(heap).admitUpTo(1_000 * MIB);
    const fits = [new RequestMemory(heap, 'low'), new RequestMemory(heap)].map((memory) => memory.tryAdmit(4_000));
    expect(fits).toEqual([false, true]);
  });

  it('admits small requests while watchers have reserved all free heap', () => {
    const { heap } = nearlyFull();
    heap.hold(heap.reservableBytes);
    expect(new RequestMemory(heap).tryAdmit(4_000)).toBe(true);
  });

  it('close releases all memory once, and later reservations fail with CANCELED', () => {
    const { heap } = nearlyFull();
    const memory = new RequestMemory(heap);
    memory.admit(MIB);
    memory.hold(500 * MIB);
    memory.close();
    memory.release(MIB);
    memory.hold(MIB);
    expect(() => memory.reserve(0)).toThrow(withCode('CANCELED'));
    expect(heap.reservedBytes).toBe(0);
  });

  it('treats the memory of deleted data as available only after garbage collection has freed it', () => {
    const { heap, state } = nearlyFull();
    heap.measured(880 * MIB);
    state.heapBytes = 200 * MIB;
    const reserve = (): void => new RequestMemory(heap).reserve(200 * MIB);
    expect(reserve).toThrow(withCode('TOO_MANY_REQUESTS'));
    heap.measured(870 * MIB);
    expect(reserve).toThrow(withCode('TOO_MANY_REQUESTS'));
    heap.measured(220 * MIB);
    reserve();
  });
});

it('the heap usage estimate includes a lazily loaded module in advance, and does not count it twice once loaded', () => {
  const { heap } = nearlyFull();
  const onLoaded = heap.expectCode(5 * MIB);
  heap.measured(900 * MIB);
  expect(heap.retainedBytes).toBe(905 * MIB);
  onLoaded();
  onLoaded();
  expect(heap.retainedBytes).toBe(905 * MIB);
  heap.measured(904 * MIB);
  expect(heap.retainedBytes).toBe(904 * MIB);
});
