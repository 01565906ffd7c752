/**
 * Reads one member's full write history with serializable reads: the current keys, and every earlier version of each.
 * This works only if nothing was deleted or compacted.
 */
import type { FinalHistory } from '../../verification/checkers/final-history.ts';
import type { KeyValue } from '../../verification/checkers/operation.ts';
import type { MemberClient } from '../../harness/cluster-client.ts';

const pageSize = 2_000;
const concurrency = 32;
const readTimeoutMs = 20_000;

/** Reads the history up to `revision`, which the member must have applied. Past versions are sorted by revision. */
export async function readTimeline(client: MemberClient, revision: number): Promise<FinalHistory> {
  const current = await readAll(client, revision);
  const past: KeyValue[] = [];
  const waiting = current.filter(({ version }) => version > 1);
  await Promise.all(
    Array.from({ length: concurrency }, async () => {
      for (let kv = waiting.pop(); kv !== undefined; kv = waiting.pop()) past.push(...(await readPast(client, kv)));
    }),
  );
  past.sort((a, b) => a.modRevision - b.modRevision || (a.key < b.key ? -1 : 1));
  return { revision, current, past };
}

async function readAll(client: MemberClient, revision: number): Promise<readonly KeyValue[]> {
  const all: KeyValue[] = [];
  for (let key = '\0'; ;) {
    const query = { key, rangeEnd: '\0', revision, limit: pageSize, serializable: true };
    const { kvs, more } = await client.range(query, readTimeoutMs);
    all.push(...kvs);
    const last = kvs.at(-1);
    if (!more || last === undefined) return all;
    key = `${last.key}\0`;
  }
}

async function readPast(client: MemberClient, current: KeyValue): Promise<readonly KeyValue[]> {
  const past: KeyValue[] = [];
  for (let kv = current; kv.version > 1;) {
    const query = { key: kv.key, revision: kv.modRevision - 1, serializable: true };
    const [older] = (await client.range(query, readTimeoutMs)).kvs;
    if (older === undefined) throw new Error(`${kv.key}: nothing before version ${kv.version} at ${kv.modRevision}`);
    past.push(older);
    kv = older;
  }
  return past;
}
