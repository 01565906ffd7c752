/** Mutants of watches: events that are lost, duplicated, split or early, and wrong progress notifications. */
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

/** Live events, buffering and lagging watchers. */
const hubMutants: readonly Mutant[] = [
  {
    name: 'event dropped on a full buffer',
    hazard: "A watcher skips an event that did not fit into its stream's buffer.",
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'else this.#fallBehind(watcher, revision);',
        replace: 'else this.#fallBehind(watcher, revision + 1);',
      },
    ],
  },
  {
    name: 'stream filled beyond its limit',
    focus: NARROW.UNMERGED_BACKLOG,
    hazard: 'A slow reader makes the member buffer events without limit.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (collected !== undefined && stream.accepts(watcher, collected)) stream.enqueueEvents(watcher, collected);',
        replace: 'if (collected !== undefined && stream.isOpen) stream.enqueueEvents(watcher, collected);',
      },
    ],
  },
  {
    name: 'watch from a future revision gets an old event',
    hazard: 'A watcher receives events from before its start revision.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (watcher.isBehind || watcher.next > revision || !watcher.wants(event)) return;',
        replace: 'if (watcher.isBehind || !watcher.wants(event)) return;',
      },
    ],
  },
  {
    name: 'events of one revision split in two',
    hazard: "A transaction's events arrive in separate responses, so the client sees a state that never existed.",
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (collected !== undefined && stream.accepts(watcher, collected)) stream.enqueueEvents(watcher, collected);',
        replace:
          'if (collected !== undefined && stream.accepts(watcher, collected))\n' +
          '        for (const event of collected.events) stream.enqueueEvents(watcher, new EventRun(event));',
      },
      {
        file: 'watch/watch-stream.ts',
        find: 'waiting.controlCount === this.#controlCount &&',
        replace: 'waiting.controlCount > this.#controlCount &&',
      },
    ],
  },
  {
    name: 'lagging stream resumes one revision early',
    hazard: 'The last revision buffered before the stream became full is delivered twice.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'else this.#fallBehind(watcher, revision);',
        replace: 'else this.#fallBehind(watcher, revision - 1);',
      },
    ],
  },
  {
    name: 'catch-up ends one revision early',
    hazard: 'A watcher counts as synced before it has received the newest revision.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (watcher.next > this.#revision) this.#stopLagging(watcher);',
        replace: 'if (watcher.next >= this.#revision) this.#stopLagging(watcher);',
      },
    ],
  },
  {
    name: 'slice ended in the middle of a revision',
    hazard: 'A heavily watched key ends a history slice early, and the rest of its last revision is skipped.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (main > revision && visits > this.limits.sliceVisitsMax) return main - 1;',
        replace: 'if (visits > this.limits.sliceVisitsMax) return revision;',
      },
    ],
  },
  {
    name: 'watcher advanced despite a full stream',
    hazard: 'Historical events that did not fit into the buffer count as delivered.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (!watcher.stream.accepts(watcher, run)) return false;',
        replace: 'if (!watcher.stream.accepts(watcher, run)) return true;',
      },
    ],
  },
  {
    name: 'drained stream does not resume catch-up',
    hazard: 'A client that has emptied its buffer gets no more history until another event occurs on the member.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: 'if (this.behind.size > 0) this.#host.madeRoom(this);',
        replace: '',
      },
    ],
  },
  {
    name: 'prev_kv from within the transaction',
    focus: NARROW.SWEEPS,
    hazard:
      'The previous value comes from an earlier operation of the same transaction instead of the previous revision.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'const visible = withPrevKvBeforeRevision(events);',
        replace: 'const visible = events;',
      },
    ],
  },
  {
    name: 'range end inclusive',
    hazard: 'A range watcher also receives events for its exclusive end key.',
    replacements: [
      {
        file: 'watch/interval-tree.ts',
        find: 'if (node === undefined || node.maxEnd <= key) return;',
        replace: 'if (node === undefined || node.maxEnd < key) return;',
      },
      {
        file: 'watch/interval-tree.ts',
        find: 'if (key < node.end) for (const item of node.items) visit(item);',
        replace: 'if (key <= node.end) for (const item of node.items) visit(item);',
      },
    ],
  },
  {
    name: "interval tree ignores the left subtree's end",
    hazard: 'A long range with a low start key is not found after a tree rotation.',
    replacements: [
      {
        file: 'watch/interval-tree.ts',
        find: '  if (left !== undefined && left.maxEnd > maxEnd) maxEnd = left.maxEnd;\n',
        replace: '',
      },
    ],
  },
  {
    name: 'filter applied to the wrong kind',
    hazard: 'The filter for puts drops deletes, and the filter for deletes drops puts.',
    replacements: [
      {
        file: 'watch/watcher.ts',
        find: "return event.type === 'put' ? !this.spec.noPut : !this.spec.noDelete;",
        replace: "return event.type === 'delete' ? !this.spec.noPut : !this.spec.noDelete;",
      },
    ],
  },
];

/** Progress notifications, and the creation and cancellation of watchers. */
const streamMutants: readonly Mutant[] = [
  {
    name: 'progress before queued events',
    hazard: 'A progress notification overtakes the events that it covers.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: '    this.#push({ output, bytes: OUTPUT_OVERHEAD_BYTES });\n    this.#endPartial();',
        replace:
          '    this.#push({ output, bytes: OUTPUT_OVERHEAD_BYTES });\n' +
          "    if (output.kind === 'progress') this.#queue.splice(this.#taken, 0, ...this.#queue.splice(-1));\n" +
          '    this.#endPartial();',
      },
    ],
  },
  {
    name: 'progress of an unsynced watcher',
    hazard: 'A lagging watcher receives a progress notification for the current revision.',
    replacements: [
      {
        file: 'watch/watcher.ts',
        find: 'return !this.isBehind && revision >= this.spec.startRevision;',
        replace: 'return revision >= this.spec.startRevision;',
      },
    ],
  },
  {
    name: 'stream progress with only one watcher synced',
    hazard: 'A progress notification for the whole stream is sent as soon as one of its watchers is synced.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: 'for (const watcher of this.#watchers.values()) if (!watcher.isSyncedTo(revision)) return;',
        replace: 'if (![...this.#watchers.values()].some((watcher) => watcher.isSyncedTo(revision))) return;',
      },
    ],
  },
  {
    name: 'progress before the start of a watch',
    hazard: 'A watcher with a future start revision receives a progress notification for an earlier revision.',
    replacements: [
      {
        file: 'watch/watcher.ts',
        find: 'return !this.isBehind && revision >= this.spec.startRevision;',
        replace: 'return !this.isBehind && revision > 0;',
      },
    ],
  },
  {
    name: 'create response has a revision beyond the events',
    hazard: 'A client that resumes from the revision of the create response skips history.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: 'revision: Math.min(revision, Math.max(1, watcher.next - 1)) });',
        replace: 'revision });',
      },
    ],
  },
  {
    name: 'watch from now misses the next revision',
    hazard: 'A watcher starts one revision later than its create response states.',
    replacements: [
      {
        file: 'watch/watcher.ts',
        find: 'spec.startRevision === 0 ? revision + 1 : spec.startRevision;',
        replace: 'spec.startRevision === 0 ? revision + 2 : spec.startRevision;',
      },
    ],
  },
  {
    name: 'canceled watcher still gets events',
    hazard: 'A canceled watcher stays registered for events.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: "    this.#remove(watcher);\n    this.#enqueueControl({ kind: 'canceled', watchId: id, revision: this.#host.revision, compactRevision: 0 });",
        replace:
          "    this.#watchers.delete(id);\n    this.#enqueueControl({ kind: 'canceled', watchId: id, revision: this.#host.revision, compactRevision: 0 });",
      },
    ],
  },
  {
    name: 'duplicate watch ID accepted',
    hazard: 'Two watchers on one stream share an ID.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: "if (this.#watchers.has(id) && id !== 0n) return this.#refuse('duplicateId');",
        replace: '',
      },
    ],
  },
  {
    name: 'closed stream leaves its watchers',
    hazard: 'The watchers of a closed stream are never removed, which leaks memory.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: 'for (const watcher of this.#watchers.values()) this.#remove(watcher);',
        replace: '',
      },
    ],
  },
];

/** History, compaction and snapshots. */
const historyMutants: readonly Mutant[] = [
  {
    name: 'delete at the compaction revision lost',
    hazard: 'A compaction removes a tombstone at its own revision, so a watch from that revision misses the delete.',
    replacements: [
      {
        file: 'state/mvcc/key-history.ts',
        find: 'const isLatestBefore = this.#latest.modRevision < bound;\n    const before = countLeading(this.#olderCount, (entry) => this.#number(entry, 0) < bound) + (isLatestBefore ? 1 : 0);',
        replace:
          'const isGone = this.#latest.version === 0 && this.#latest.modRevision === bound;\n' +
          '    const isLatestBefore = this.#latest.modRevision < bound || isGone;\n' +
          '    const before = countLeading(this.#olderCount, (entry) => this.#number(entry, 0) < bound) + (isLatestBefore ? 1 : 0);',
      },
      {
        file: 'state/mvcc/key-history.ts',
        find: 'return this.#latest.version === 0 && this.#latest.modRevision < bound;',
        replace: 'return this.#latest.version === 0 && this.#latest.modRevision <= bound;',
      },
    ],
  },
  {
    name: 'watcher at the compaction revision canceled',
    hazard: 'A compaction cancels a watcher that needs none of the compacted revisions.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (watcher.next < compactedRevision) stream.compacted(watcher, compactedRevision);',
        replace: 'if (watcher.next <= compactedRevision) stream.compacted(watcher, compactedRevision);',
      },
    ],
  },
  {
    name: 'compacted history silently skipped',
    hazard: 'A watcher whose next revision is compacted continues with later revisions and gets no error.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'if (watcher.next < compactedRevision) stream.compacted(watcher, compactedRevision);',
        replace: 'if (watcher.next < compactedRevision) watcher.next = compactedRevision;',
      },
    ],
  },
  {
    name: 'history read without a pin',
    test: {
      file: 'test/server/member/watch/watch-feeder.slow.test.ts',
      title: 'does not remove revisions that a watcher',
    },
    hazard: 'A compaction removes revisions while they are being read.',
    replacements: [
      {
        file: 'member/watch/watch-history.ts',
        find: 'const pin = machine.pin({ main: from, sub: 0 });',
        replace: 'const pin = machine.pin({ main: Number.MAX_SAFE_INTEGER, sub: 0 });',
      },
    ],
  },
  {
    name: 'history pin never released',
    focus: NARROW.COMPACTED_HISTORY,
    hazard: 'Compacted revisions stay on disk forever.',
    replacements: [
      {
        file: 'member/watch/watch-history.ts',
        find: '    } finally {\n      pin.release();\n    }',
        replace: '    } finally {\n      void pin;\n    }',
      },
    ],
  },
  {
    name: 'history read before it is written',
    hazard: 'A history slice lacks revisions that are applied but not yet on disk.',
    replacements: [{ file: 'member/watch/watch-history.ts', find: '      await this.#node.written();\n', replace: '' }],
  },
  {
    name: 'history cut within a revision',
    hazard:
      'A slice that reaches its size limit ends in the middle of a revision but reports that revision as complete.',
    replacements: [
      {
        file: 'member/watch/watch-history.ts',
        find: 'if (isFull && revision.main !== last) return { records, withPrevKv, to: last };',
        replace: 'if (isFull) return { records, withPrevKv, to: last };',
      },
    ],
  },
  {
    name: 'event lost between the parts of a revision',
    focus: NARROW.REVISION_PARTS,
    hazard: 'The event that did not fit into a part of a large revision is missing from the next part too.',
    replacements: [
      {
        file: 'member/watch/watch-history.ts',
        find: 'nextSub: revision.sub }',
        replace: 'nextSub: revision.sub + 1 }',
      },
    ],
  },
  {
    name: 'prev_kv of the wrong revision',
    hazard: 'Historical events carry the previous value from one revision too early.',
    replacements: [
      {
        file: 'member/watch/watch-history.ts',
        find: 'const opened = machine.openRange(keyQuery(record.kv.key), afterAllOf(before));',
        replace:
          'const opened = machine.openRange(keyQuery(record.kv.key), afterAllOf(Math.max(before - 1, machine.compactedRevision, 1)));',
      },
    ],
  },
  {
    name: 'prev_kv decided by the first watcher',
    focus: NARROW.MIXED_PREV_KV,
    hazard:
      'History is read without previous values if the first watcher does not want them, even if another watcher does.',
    replacements: [
      {
        file: 'watch/audience.ts',
        find: "if (need === 'prevKv' || ",
        replace: "if (need !== 'nothing' || ",
      },
    ],
  },
  {
    name: 'events lost at a snapshot install',
    hazard: 'Watchers miss the events between the old state and the snapshot.',
    replacements: [
      {
        file: 'watch/watch-hub.ts',
        find: 'this.#fallBehind(watcher, Math.max(watcher.next, published + 1));',
        replace: 'this.#fallBehind(watcher, Math.max(watcher.next, revision + 1));',
      },
    ],
  },
  {
    name: 'recent events kept across a snapshot',
    focus: NARROW.SNAPSHOT_WITH_CACHE,
    hazard: 'The cache of recent events serves events of the old state as revisions of the new state.',
    replacements: [
      {
        file: 'watch/recent-events.ts',
        find: '  get #isOverfull(): boolean {',
        replace: '  skipTo(first: number): void {\n    this.#first = first;\n  }\n\n  get #isOverfull(): boolean {',
      },
      {
        file: 'watch/watch-hub.ts',
        find: 'this.#recent.restart(revision + 1);\n    for (const stream',
        replace: 'this.#recent.skipTo(revision + 1);\n    for (const stream',
      },
    ],
  },
  {
    name: 'lagging watchers not woken after a snapshot',
    focus: NARROW.SNAPSHOT_WHILE_BEHIND,
    hazard: 'Watchers that were lagging before a snapshot install do not resume catching up.',
    replacements: [{ file: 'watch/watch-hub.ts', find: '    if (this.#behind.size > 0) this.#wake();\n', replace: '' }],
  },
  {
    name: 'history read across a snapshot install',
    test: { file: 'test/server/member/watch/watch-feeder.slow.test.ts', title: 'cancels a watcher whose pending' },
    hazard: 'A history slice that was read while a snapshot replaced the state is used although it may be incomplete.',
    replacements: [
      {
        file: 'member/watch/watch-history.ts',
        find: 'return this.#node.machine === machine && this.#node.isServing;',
        replace: 'return this.#node.machine.revision >= machine.revision;',
      },
    ],
  },
];

/** Merging, fragmentation and flow control of gRPC responses. */
const grpcMutants: readonly Mutant[] = [
  {
    name: 'fragment flag missing',
    focus: NARROW.FRAGMENTS,
    hazard: 'The client treats part of a fragmented response as the whole response.',
    replacements: [
      {
        file: 'rpc/watch/watch-response.ts',
        find: 'index === fragments.length - 1 && !hasMore',
        replace: 'index >= fragments.length - 2 && !hasMore',
      },
    ],
  },
  {
    name: 'batches merged across a control response',
    focus: NARROW.MERGED_BACKLOG,
    hazard: 'Events overtake an earlier progress, cancel or create response.',
    replacements: [
      { file: 'watch/watch-stream.ts', find: '      waiting.controlCount === this.#controlCount &&\n', replace: '' },
    ],
  },
  {
    name: 'merged batch keeps only its last part',
    hazard: 'When queued batches are merged, only the events of the last batch are sent.',
    replacements: [
      {
        file: 'watch/watch-stream.ts',
        find: 'waiting.run = waiting.run.withAll(run);',
        replace: 'waiting.run = run;',
      },
    ],
  },
  {
    name: 'drained call does not resume writing',
    focus: NARROW.BLOCKED_CALLS,
    hazard: 'After backpressure, the client receives nothing until a new event occurs.',
    replacements: [
      {
        file: 'rpc/watch/watch-call.ts',
        find: '    this.#isFull = false;\n    this.#pump();\n',
        replace: '    this.#isFull = false;\n',
      },
    ],
  },
];

export const WATCH_MUTANTS: readonly Mutant[] = [...hubMutants, ...streamMutants, ...historyMutants, ...grpcMutants];
