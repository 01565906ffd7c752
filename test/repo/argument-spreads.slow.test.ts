/** A call such as `push(...list)` overflows the stack at about 120,000 elements. Use a loop unless the list has a bound. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CallExpression, parseSync } from '@swc/core';
import { describe, expect, it } from 'vitest';

const root = join(import.meta.dirname, '../..');
const FOLDERS = ['client', 'common', 'console', 'ctl', 'server', 'testing'];
const VARIADIC = /^(push|unshift|splice|toSpliced|concat|min|max|of|assign|fromCharCode|fromCodePoint)$/;

/** The number of reviewed spreads in each file, and what bounds their lists. */
const REVIEWED: Readonly<Record<string, readonly [count: number, bound: string]>> = {
  'client/core/connection-policy.ts': [1, 'endpoints and members'],
  'client/core/dial-deadlines.ts': [1, 'SLOTS_MAX'],
  'client/recipes/cron/plan.ts': [1, 'the pending retries of one schedule'],
  'console/api/members.ts': [1, 'members'],
  'console/page/graphics.tsx': [3, 'members'],
  'ctl/commands/maintenance.ts': [1, 'members'],
  'ctl/commands/txn-strings.ts': [1, 'one surrogate pair'],
  'ctl/inspect/doctor/quorum.ts': [2, 'members'],
  'ctl/inspect/doctor/resources.ts': [1, 'EVENTS_MAX per member'],
  'ctl/inspect/doctor/space.ts': [2, 'members'],
  'ctl/inspect/key-tree.ts': [2, 'one page of keys'],
  'ctl/inspect/namespaces.ts': [1, 'the parts of one range'],
  'ctl/inspect/recipes.ts': [1, 'NAME_PAGE_KEYS'],
  'server/backup/compare-restored.ts': [1, 'SLICE_RECORDS'],
  'server/config/config-sources.ts': [3, 'one for each environment variable or key of the config file'],
  'server/config/config.ts': [6, 'options'],
  'server/config/etcd-environment.ts': [2, 'options'],
  'server/import-etcd.ts': [1, 'members'],
  'server/lib/heap-account.ts': [1, 'MEASUREMENTS'],
  'server/lib/sorted-keys.ts': [2, 'the keys of one chunk'],
  'server/member/maintenance/space-warnings.ts': [2, 'constant lists'],
  'server/member/range-reader.ts': [1, 'LIMITS.fetchedVersions'],
  'server/node/persist/log-trim.ts': [1, 'members'],
  'server/node/persist/snapshots.ts': [1, 'members'],
  'server/rpc/http2/hpack-encoder.ts': [2, 'the parts of one header'],
  'server/storage/data-dir/bootstrap-disks.ts': [1, 'members'],
  'server/storage/engine/rocksdb/state-folder.ts': [1, "RocksDB's OPTIONS files, of which it keeps two"],
  'server/storage/etcd-snapshot/backup.ts': [1, 'SLICE_RECORDS'],
  'server/tls/certificates.ts': [1, 'configured certificates'],
  'server/wiring/diagnosis.ts': [1, 'configured certificates'],
  'testing/timeline.ts': [1, 'ROUTINE_MAX'],
  'testing/virtual/draws.ts': [1, 'one element'],
};

function isVariadicSpread({ callee, arguments: args }: CallExpression): boolean {
  const target = callee.type === 'OptionalChainingExpression' ? callee.base : callee;
  if (target.type !== 'MemberExpression' || target.property.type !== 'Identifier') return false;
  return VARIADIC.test(target.property.value) && args.some(({ spread }) => spread);
}

function countSpreads(node: unknown): number {
  if (typeof node !== 'object' || node === null) return 0;
  const isSpread = 'type' in node && node.type === 'CallExpression' && isVariadicSpread(node as CallExpression);
  return Object.values(node).reduce((sum: number, child) => sum + countSpreads(child), Number(isSpread));
}

function sourceFiles(folder: string): readonly string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return ['dist', 'node_modules'].includes(entry.name) ? [] : sourceFiles(path);
    return /\.c?tsx?$/.test(path) ? [path] : [];
  });
}

function spreadsIn(file: string): number {
  const source = readFileSync(join(root, file), 'utf8');
  if (!/[(,]\s*\.\.\./.test(source)) return 0;
  return countSpreads(parseSync(source, { syntax: 'typescript', tsx: file.endsWith('.tsx'), decorators: true }));
}

describe('product source code', () => {
  it('uses spread arguments, as in push(...list), only at reviewed places, since long lists overflow the stack', () => {
    const found = FOLDERS.flatMap(sourceFiles).map((file) => [file, spreadsIn(file)] as const);
    const reviewed = Object.entries(REVIEWED).map(([file, [count]]) => [file, count]);
    expect(Object.fromEntries(found.filter(([, count]) => count > 0))).toEqual(Object.fromEntries(reviewed));
  }, 30_000);
});
