/** The checks of ports and data that `quorate dev` runs before it starts a member. Each throws FatalError. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import * as z from 'zod';
import { FatalError } from '../host/exit-codes.ts';
import { refusePermissionModel } from '../host/permission-model.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { IDENTITY_FILE } from '../storage/data-dir/data-directory.ts';
import { systemErrorCode, ifExists } from '../storage/files.ts';
import { DEV_HOST, type DevLayout, type DevMember } from './dev-plan.ts';

/** Records the `--members` and `--port` of a data directory. */
const LAYOUT_FILE = 'dev.json';
const layoutSchema = z.object({ members: z.number(), port: z.number().optional() });

/** Checks that all ports are free. Otherwise some members would start, and dial the program that has the other ports. */
export async function checkPorts(members: readonly DevMember[]): Promise<void> {
  for (const port of members.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort])) {
    const server = createServer((socket) => socket.destroy()).listen(port, DEV_HOST);
    await once(server, 'listening').catch((error: unknown) => {
      const problem = systemErrorCode(error) === 'EADDRINUSE' ? 'is in use' : `cannot be opened (${messageOf(error)})`;
      throw new FatalError('cannotListen', `port ${port} ${problem}: free it, or choose other ports with --port`);
    });
    await once(server.close(), 'close');
  }
}

/**
 * Records the layout of a new data directory, or checks it against that of an existing one. Members store each other's
 * peer URLs, so a cluster keeps its size and its ports. A single member has no peers, and may change its port.
 */
export async function claimDataDir(dataDir: string, layout: DevLayout): Promise<void> {
  refusePermissionModel(dataDir);
  const refusal = (text: string, cause?: unknown): FatalError =>
    new FatalError('badDataDir', `--data-dir ${dataDir} ${text}`, { cause });
  const unusable = (error: unknown): never => {
    throw refusal(`is unusable: ${messageOf(error)}`, error);
  };
  if (existsSync(join(dataDir, IDENTITY_FILE)))
    throw refusal('is the data directory of one member: run quorate without dev, or choose another directory');
  const stored = await readLayout(dataDir).catch(unusable);
  if (stored === undefined) return writeLayout(dataDir, layout).catch(unusable);
  if (stored.members === layout.members && (layout.members === 1 || stored.port === layout.port)) return;
  const port = stored.port === undefined ? 'no --port' : `--port ${stored.port}`;
  throw refusal(`was created with --members ${stored.members} and ${port}: use those flags, or another directory`);
}

/** Returns undefined if no member has used the directory. */
async function readLayout(dataDir: string): Promise<DevLayout | undefined> {
  const used = ['m1', 'm2', 'm3'].filter((name) => existsSync(join(dataDir, name, IDENTITY_FILE)));
  if (used.length === 0) return undefined;
  const text = await ifExists(readFile(join(dataDir, LAYOUT_FILE), 'utf8'));
  // Without the file, the members were not created by this command. They are assumed to use the default ports.
  if (text === undefined) return { members: used.join() === 'm1' ? 1 : 3 };
  try {
    return layoutSchema.parse(JSON.parse(text));
  } catch (error) {
    throw new Error(`${LAYOUT_FILE} is corrupt`, { cause: error });
  }
}

async function writeLayout(dataDir: string, layout: DevLayout): Promise<void> {
  await mkdir(dataDir, { recursive: true });
  await writeFile(join(dataDir, LAYOUT_FILE), `${JSON.stringify(layout)}\n`);
}
