/** Temporary copies of the data directories of earlier releases. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Release, unpackMembers } from '../../../compatibility/released/released-data.ts';
import type { MemberSpec } from '../../../harness/etcd.ts';
import { temporaryFolder } from '../disk-kit.ts';

/** Unpacks the member m1 of a sample. The default is a single member of 0.11.0. */
export async function unpackSample(release: Release = 'e4738db3', archive = 'one-classic'): Promise<MemberSpec> {
  const [spec] = await unpackMembers(archive, 1, temporaryFolder(), release);
  return spec as MemberSpec;
}

/** Changes fields of identity.json, and keeps its format version. */
export async function editIdentity(directory: string, changes: object): Promise<void> {
  const path = join(directory, 'identity.json');
  await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), ...changes }));
}
