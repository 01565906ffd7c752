/** The engine of in-memory members (`quorate dev` and tests), with the real validation. */
import { ownCopy } from '../../../common/own-copy.ts';
import { byteStringFrom, bytesFrom, type ByteString } from '../../lib/bytes.ts';
import type { EngineBinding } from './engine-binding.ts';
import { type EngineIterator, engineLimits, type EngineOp, type KeyRange, type Pair } from './engine.ts';
import { SortedTable } from './sorted-table.ts';

/** Tests and the simulator extend it with delays, faults and crashes. */
export class MemoryBinding implements EngineBinding {
  readonly name = 'memory';
  readonly files = undefined;
  protected readonly table: SortedTable;

  constructor(table = new SortedTable()) {
    this.table = table;
  }

  async open(): Promise<void> {}
  async enableWrites(): Promise<void> {}
  async close(): Promise<void> {}
  async flush(): Promise<void> {}
  async compactRange(): Promise<void> {}
  async checkFiles(): Promise<void> {}

  async write(ops: readonly EngineOp[]): Promise<void> {
    // A value is often a small part of a large buffer, which the table would keep alive.
    this.table.apply(
      ops.map((op) => (op.type === 'put' ? { type: 'put', key: op.key, value: ownCopy(op.value) } : op)),
    );
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return keys.map((key) => this.table.get(byteStringFrom(key)));
  }

  iterate(range: KeyRange): EngineIterator {
    let unread = this.table.entries(byteStringFrom(range.gte), byteStringFrom(range.lt)).values();
    return {
      next: async (maxEntries) => takePage(unread, maxEntries),
      close: async () => {
        unread = [].values();
      },
    };
  }

  async allocatedBytes(): Promise<number> {
    return this.table.bytes;
  }
}

/** Takes the next page of an `EngineIterator` from a snapshot in memory. */
export function takePage(unread: Iterator<readonly [ByteString, Buffer]>, maxEntries: number): readonly Pair[] {
  const pairs: Pair[] = [];
  let bytes = 0;
  while (pairs.length < maxEntries && bytes < engineLimits.iterateBytesTarget) {
    const entry = unread.next();
    if (entry.done === true) break;
    const [key, value] = entry.value;
    pairs.push([bytesFrom(key), Buffer.from(value)]);
    bytes += key.length + value.length;
  }
  return pairs;
}
