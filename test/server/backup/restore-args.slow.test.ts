/** The flag forms that `quorate restore` and `quorate import-etcd` share with etcdutl. */
import { describe, expect, it } from 'vitest';
import { parseImportArgs } from '../../../server/backup/import-args.ts';
import { parseRestoreArgs } from '../../../server/backup/restore-args.ts';

describe.each([
  ['restore', parseRestoreArgs],
  ['import-etcd', (args: readonly string[]) => parseImportArgs(args, {})],
])('the argument parser of quorate %s', (_, parse) => {
  it.each([
    ['a.db', { file: 'a.db', isChecked: true, replaces: false, waitsForMajority: true, bumpRevision: undefined }],
    ['--data-dir d a.db --name n', { file: 'a.db', others: ['--data-dir', 'd', '--name', 'n'] }],
    ['--wait-for-majority a.db', { file: 'a.db', waitsForMajority: true, others: [] }],
    ['--wait-for-majority=false a.db', { file: 'a.db', waitsForMajority: false, others: [] }],
    ['--auto-tls -', { file: '-', others: ['--auto-tls'] }],
    ['-- -name', { file: '-name' }],
    ['--skip-hash-check=1 --replace --replace=F', { isChecked: false, replaces: false }],
    ['-bump-revision 7 -mark-compacted --initial-memory-map-size 9 a', { file: 'a', bumpRevision: 7, others: [] }],
  ])('extracts the file and options from the valid arguments %s', (line, expected) => {
    expect(parse(line.split(' '))).toMatchObject(expected);
  });

  it.each([
    ['--wait-for-majority=no', '--wait-for-majority: "no": must be true or false'],
    ['--bump-revision --replace', '--bump-revision needs a value'],
  ])('rejects a flag with an invalid or missing value: %s', (line, message) => {
    expect(() => parse(line.split(' '))).toThrow(message);
  });
});

it.each(['--replace', '-name', ' "quoted" '])(
  'import-etcd takes the value of --password literally, even if it looks like a flag or is quoted (%j)',
  (password) => {
    const { source } = parseImportArgs(['--endpoints=127.0.0.1:1', '--user=root', '--password', password], {});
    expect(source?.login).toEqual({ user: 'root', password });
  },
);
