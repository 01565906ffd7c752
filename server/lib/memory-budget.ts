/**
 * The memory budget: every limit that depends on the size of the V8 heap. Node.js aborts a process that exceeds its heap
 * limit, on all members at once, and again at each restart. `HeapAccount` tracks the use of this budget.
 *
 *    0 % ............ 80 % ..... 82 % ..... 84 % ....... 85 % ............ 98 %
 *    retained data    NOSPACE    data       locks and    sessions, users,  requests in
 *                     alarm      refused    leases       connections and   progress
 *                                           refused      watchers refused  refused
 */

const KIB = 1024;
const MIB = 1024 * KIB;

/** The share of the heap that retained data may take before the member raises the NOSPACE alarm. */
export const HEAP_FULL = 0.8;
/** The alarm is raised earlier if deleting all keys in one request would need more than this share. */
const HEAP_FULL_DELETING = 0.9;
/** What deleting one key needs until the deletion is on disk: its watch event, its write and its encoded record. */
export const DELETING_KEY_BYTES = 440;
/** Retained data, the largest deletion and the requests in progress may take this share together. */
export const HEAP_USABLE = 0.98;
/** A member does not load a state that needs more than this share. Every accepted state needs less. */
export const HEAP_LOADABLE = 0.92;

/** A heap that is less full than this, relative to the alarm, clears the alarm and has room for some history. */
export const SHARE_WITH_ROOM = 0.85;
const BASE_BYTES = 16 * MIB;
const COMPILED_BYTES = 6 * MIB;
/** The heap that the JSON gateway's code and message descriptors take once loaded. */
export const GATEWAY_CODE_BYTES = 2 * MIB;
/** The heap that the code of the console's API takes once loaded. */
export const CONSOLE_CODE_BYTES = 5 * MIB;
/** The heap that a member reserves, in addition to BASE_BYTES, for code that it loads or compiles after its start. */
const WARM_BYTES = GATEWAY_CODE_BYTES + CONSOLE_CODE_BYTES + COMPILED_BYTES;

/** Why the heap grows. A full heap refuses `data` first and `session` last, so that an operator can still connect. */
export type HeapUse = 'data' | 'coordination' | 'access' | 'session';

/** The share of the heap that each use may take beyond the level of the alarm. */
const RESERVES: Readonly<Record<HeapUse, number>> = { data: 0.02, coordination: 0.04, access: 0.05, session: 0.05 };

/** The share that each of these always gets: locks and leases, sessions, connections and watchers, and requests. */
export const HEAP_GUARANTEED = 0.01;

/**
 * The share of the free heap that requests of each priority may reserve. The rest is for the growth of the writes among
 * them, and for allocations that live only within one event loop iteration.
 */
export const REQUEST_SHARES = { low: 0.6, high: 0.75 } as const;

/** What a member's heap holds for a long time. */
export interface HeapLoad {
  readonly limitBytes: number;
  readonly retainedBytes: number;
  /** The part of `retainedBytes` that old versions and deleted keys take. */
  readonly historyBytes?: number;
  /** What the largest possible delete request would need in addition. */
  readonly deletingBytes: number;
}

/** Returns how full a heap is. At 1, its member raises the NOSPACE alarm. */
export function shareOf({ limitBytes, retainedBytes, deletingBytes }: HeapLoad): number {
  return Math.max(retainedBytes / HEAP_FULL, (retainedBytes + deletingBytes) / HEAP_FULL_DELETING) / limitBytes;
}

/** Returns the bytes by which `use` may still grow the heap. The result is negative beyond the limit. */
export function roomFor(use: HeapUse, { limitBytes, retainedBytes, deletingBytes }: HeapLoad): number {
  const fullBytes = Math.min(limitBytes * HEAP_FULL, limitBytes * HEAP_FULL_DELETING - deletingBytes);
  return fullBytes + limitBytes * RESERVES[use] - retainedBytes;
}

/**
 * Like `roomFor`, for a use that takes `ownBytes` so far. Locks, sessions and connections get a small share even if data
 * has overfilled the heap, as after a restart with a smaller one. Otherwise no client could connect to free space.
 */
export function guaranteedRoomFor(use: HeapUse, load: HeapLoad, ownBytes: number): number {
  const room = roomFor(use, load);
  const guaranteedBytes = load.limitBytes * HEAP_GUARANTEED;
  // Only for sessions does `ownBytes` count all growth. The other uses also add keys or users, so they need a second bound.
  const bound = use === 'session' ? Infinity : room + 3 * guaranteedBytes;
  return Math.max(room, Math.min(guaranteedBytes - ownBytes, bound));
}

/**
 * Returns the smallest heap limit with which a member loads a state, and has room for writes once the history is compacted.
 * `deletableKeys` is the most keys that one request could delete.
 */
export function heapLimitFor(liveBytes: number, historyBytes: number, deletableKeys: number): number {
  const retainedBytes = BASE_BYTES + WARM_BYTES + liveBytes;
  const fullAt = shareOf({ limitBytes: 1, retainedBytes, deletingBytes: deletableKeys * DELETING_KEY_BYTES });
  return Math.max(fullAt / SHARE_WITH_ROOM, (retainedBytes + historyBytes) / HEAP_FULL);
}

export type MemoryBudget = ReturnType<typeof memoryBudget>;

/** Returns the limits of a member whose old generation may take `heapBytes`. */
export function memoryBudget(heapBytes: number) {
  const part = (divisor: number, max: number): number => Math.min(max, Math.floor(heapBytes / divisor));
  return {
    heapBytes,
    /** What a member without data takes: its code, and buffers of a fixed size. */
    baseBytes: part(4, BASE_BYTES),
    /** V8 compiles the code for each kind of request on its first uses, which may come after the heap has filled. */
    compiledBytes: part(16, COMPILED_BYTES),
    /** The Raft log in memory. Its data is outside the heap, and each entry takes about 200 bytes on it. */
    logBytesMax: part(8, 256 * MIB),
    logEntriesMax: part(4 * KIB, 500_000),
    /** State writes that are applied but not on disk yet. They keep replaced values in memory. */
    pendingWritesMax: part(32 * KIB, 50_000),
    pendingWriteBytesMax: part(64, 64 * MIB),
    /** A watcher takes about 500 bytes, so watchers can use a quarter of the heap, and their keys a sixteenth. */
    watchersMax: part(2 * KIB, 1_000_000),
    watchedKeyBytesMax: part(16, 256 * MIB),
    /** Watch events in the buffers of all streams, in the cache of recent events, and of one revision or slice. */
    watchBufferBytesMax: part(32, 256 * MIB),
    watchCacheBytesMax: part(64, 32 * MIB),
    watchRevisionBytesMax: part(32, 64 * MIB),
    /** Each of the two pools of large watch responses that clients have not read yet. They are outside the heap. */
    watchUnsentBytesMax: part(8, 512 * MIB),
    /** A job takes about 64 bytes in the index of job IDs, so that index can use a thirty-second of the heap. */
    indexedJobsMax: part(2 * KIB, 4_000_000),
    /** The heap that all requests in progress may reserve together, if retained data leaves that much. */
    reservedBytesMax: Math.floor(heapBytes / 2),
  } as const;
}

/** The budget of a member whose heap is not measured, such as a simulated one. Node.js has this limit on a large machine. */
export const USUAL_BUDGET = memoryBudget(4096 * MIB);
