/** The log's folder of an in-memory member. */
import type { LogFolder } from './log-folder.ts';
import type { SegmentSizes } from './segment-log.ts';

export const MEMORY_SEGMENT_SIZES: SegmentSizes = { segmentBytes: 64 * 1024, reservedBytes: 0 };

/** `beforeAppend` is awaited before each record is written. */
export function memoryLogFolder(
  beforeAppend: () => Promise<void> | void,
  files = new Map<string, Buffer>(),
): LogFolder {
  const contentOf = (name: string): Buffer => files.get(name) ?? Buffer.alloc(0);
  const nothing = async (): Promise<void> => undefined;
  return {
    path: 'memory',
    list: async () => [...files.keys()],
    read: async (name) => Buffer.from(contentOf(name)),
    write: async (name, content) => {
      await beforeAppend();
      files.set(name, content);
    },
    rename: async (from, to) => void files.set(to, contentOf(from)).delete(from),
    remove: async (name) => void files.delete(name),
    sync: nothing,
    openSynced: async (name) => ({
      async write(bytes, position) {
        await beforeAppend();
        bytes.copy(contentOf(name), position);
      },
      close: nothing,
    }),
    async openCached(name) {
      const writeNow = (content: Buffer): void => void files.set(name, content);
      return { write: async (content) => writeNow(content), writeNow, sync: nothing, close: nothing };
    },
  };
}
