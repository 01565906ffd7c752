import { describe, expect, it } from 'vitest';
import { checkSyncOrder } from './system-calls.ts';

// strace pads short process IDs with spaces.
const OPENED = '7     openat(AT_FDCWD</>, "/data/db/4.seg", O_WRONLY|O_CREAT, 0644) = 22</data/db/4.seg>';
const NAMED = '7     fsync(18</data/db>) = 0';
const WRITTEN = String.raw`7     write(22</data/db/4.seg>, "\1\10value-1\30", 12) = 12`;
const SYNCED = '7     fdatasync(22</data/db/4.seg>) = 0';
const SENT = String.raw`5     writev(27<TCP:[127.0.0.1:2379->127.0.0.1:4000]>, [{iov_base="\0value-1", iov_len=8}], 1) = 8`;

const problemsOf = (...trace: readonly string[]): readonly string[] =>
  checkSyncOrder(trace, '/data', /value-\d+/).problems;

describe('the strace durability checker', () => {
  it('accepts a response after the fsync of the file and its directory', () => {
    expect(problemsOf(OPENED, NAMED, WRITTEN, SYNCED, SENT)).toEqual([]);
    expect(checkSyncOrder([OPENED, NAMED, WRITTEN, SYNCED, SENT], '/data', /value-\d+/).answered).toEqual(
      new Set(['value-1']),
    );
  });

  it('reports a response that is sent before fsync', () => {
    const early = ['value-1 is answered before it is synced'];
    const messagesOf = (...trace: readonly string[]): readonly string[] =>
      problemsOf(...trace).map((one) => one.slice(8));
    expect(messagesOf(OPENED, NAMED, WRITTEN, SENT, SYNCED)).toEqual(early);
    expect(messagesOf(OPENED, WRITTEN, SYNCED, SENT, NAMED)).toEqual(early);
    expect(messagesOf(OPENED, NAMED, SYNCED, WRITTEN, SENT)).toEqual(early);
  });

  it('counts an fsync only after it returns, and only for earlier writes', () => {
    const begun = '8 fdatasync(22</data/db/4.seg> <unfinished ...>';
    const ended = '8 <... fdatasync resumed>) = 0';
    expect(problemsOf(OPENED, NAMED, WRITTEN, begun, ended, SENT)).toEqual([]);
    expect(problemsOf(OPENED, NAMED, WRITTEN, begun, SENT, ended)).toHaveLength(1);
    expect(problemsOf(OPENED, NAMED, begun, WRITTEN, ended, SENT)).toHaveLength(1);
  });

  it('reports a rename before fsync', () => {
    const moved = '7 rename("/data/db/4.seg", "/data/db/5.seg") = 0';
    expect(problemsOf(OPENED, WRITTEN, moved)).toEqual(['line 3: /data/db/4.seg is renamed before it is synced']);
    expect(problemsOf(OPENED, WRITTEN, SYNCED, moved, NAMED, SENT)).toEqual([]);
  });

  it('counts a write to a file that was opened with O_DSYNC as synced', () => {
    const reopened = OPENED.replace('O_CREAT', 'O_DSYNC');
    expect(checkSyncOrder([OPENED, NAMED, reopened, WRITTEN, SENT], '/data', /value-\d+/)).toMatchObject({
      problems: [],
      syncedWrites: new Map([['value-1', 1]]),
    });
    expect(problemsOf(OPENED, reopened, WRITTEN, SENT)).toHaveLength(1);
  });

  it('reports a segment that is deleted before the table of its values and then the manifest are synced', () => {
    const syncOf = (name: string) => [OPENED, WRITTEN, SYNCED, NAMED].map((line) => line.replaceAll('4.seg', name));
    const [segment, table, manifest] = [syncOf('4.seg'), syncOf('6.sst'), syncOf('MANIFEST-1')];
    const gone = '7 unlink("/data/db/4.seg") = 0';
    expect(problemsOf(...segment, ...table, gone)).toEqual([
      'line 9: /data/db/4.seg is deleted before value-1 is flushed',
    ]);
    expect(problemsOf(...segment, ...manifest, ...table, gone)).toHaveLength(1);
    expect(problemsOf(...segment, ...table, ...manifest, gone)).toEqual([]);
  });
});
