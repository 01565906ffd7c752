/** Users and password files for tests of the SDK with authentication. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Client } from '../../client/index.ts';

export const ROOT = { namespace: 'app/', auth: { user: 'root', password: 'root' } };

/** Adds `root` and `shop`, whose passwords and roles equal their names. `shop` may use the namespace `app/`. */
export async function enableAuth({ admin }: Client): Promise<void> {
  for (const name of ['root', 'shop']) {
    await admin.roles.add(name);
    await admin.users.add(name, name);
    await admin.users.grantRole(name, name);
  }
  await admin.roles.grantPermission('shop', 'readwrite', { prefix: 'app/' });
  await admin.auth.enable();
}

/** Returns the path of a file that is deleted when the test ends. */
export function fileWith(content: Buffer | string): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'file'), content);
  return join(folder, 'file');
}
