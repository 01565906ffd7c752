import { describe, expect, it } from 'vitest';
import { checkSyncOrder } from './system-calls.ts';

// strace pads short process IDs with spaces.
const OPENED = '7     openat(AT_FDCWD</>, "/data/db/4.log", O_WRONLY|O_CREAT, 0644) = 22</data/db/4.log>';
const NAMED = '7     fsync(18</data/db>) = 0';
const WRITTEN = String.raw`7     write(22</data/db/4.log>, "\1\10value-1\30", 12) = 12`;
const SYNCED = '7     fdatasync(22</data/db/4.log>) = 0';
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
    const begun = '8 fdatasync(22</data/db/4.log> <unfinished ...>';
    const ended = '8 <... fdatasync resumed>) = 0';
    expect(problemsOf(OPENED, NAMED, WRITTEN, begun, ended, SENT)).toEqual([]);
    expect(problemsOf(OPENED, NAMED, WRITTEN, begun, SENT, ended)).toHaveLength(1);
    expect(problemsOf(OPENED, NAMED, begun, WRITTEN, ended, SENT)).toHaveLength(1);
  });

  it('reports a rename before fsync, and a WAL deleted before its table file is synced', () => {
    const moved = '7 rename("/data/db/4.log", "/data/db/5.log") = 0';
    expect(problemsOf(OPENED, WRITTEN, moved)).toEqual(['line 3: /data/db/4.log is renamed before it is synced']);
    expect(problemsOf(OPENED, WRITTEN, SYNCED, moved, NAMED, SENT)).toEqual([]);
    const table = [OPENED, WRITTEN].map((line) => line.replaceAll('4.log', '6.sst'));
    const gone = '7 unlink("/data/db/4.log") = 0';
    expect(problemsOf(...table, gone)).toEqual(['line 3: /data/db/4.log goes before /data/db/6.sst is synced']);
    expect(problemsOf(...table, SYNCED.replace('4.log', '6.sst'), gone)).toEqual([]);
  });
});
