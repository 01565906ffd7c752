/**
 * Reads and writes the contexts file, which holds named connection settings. It contains paths to secrets, but no
 * secrets. A file with a newer format version is refused and never modified.
 */
import { mkdir, readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { replaceFile } from '../../common/platform/replace-file.ts';
import { Failure, messageOf, usageError } from '../core/failure.ts';
import type { Environment } from '../core/host.ts';

/** The settings that a context can hold, by their names in the file. */
export const contextFields = ['endpoints', 'user', 'passwordFile', 'caFile', 'certFile', 'keyFile', 'timeout'] as const;
export type ContextField = (typeof contextFields)[number];
export type Context = Readonly<Partial<Record<ContextField, string>>>;

export interface Contexts {
  /** The context that applies when none is selected. */
  readonly current: string | undefined;
  readonly byName: ReadonlyMap<string, Context>;
}

const VERSION = 1;
const NAME = /^[\w.@-]{1,64}$/;

export function contextsFile(environment: Environment): string {
  return join(environment['XDG_CONFIG_HOME'] || join(homedir(), '.config'), 'quorate', 'contexts.json');
}

export function checkContextName(name: string): void {
  if (NAME.test(name)) return;
  throw usageError(
    `a context name must have 1 to 64 letters, digits, "-", "_", "." and "@", not ${JSON.stringify(name)}`,
  );
}

/** Calls `warn` for each unknown field, because a misspelled `current` would select the default endpoint. */
export async function readContexts(file: string, warn?: (text: string) => void): Promise<Contexts> {
  let text: string;
  try {
    const bytes = await readFile(file);
    // Imported on demand: every command runs this function, and most have no file to decode.
    const { decodeSavedText } = await import('../../common/saved-text.ts');
    text = decodeSavedText(bytes);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return { current: undefined, byName: new Map() };
    throw new Failure('failed', `cannot read the contexts: ${String(error)}`, { cause: error });
  }
  try {
    return contextsFrom(JSON.parse(text), (field) =>
      warn?.(`ignoring the unknown field ${JSON.stringify(field)} in ${file}`),
    );
  } catch (error) {
    throw new Failure('failed', `${file} cannot be used: ${messageOf(error)}`, { cause: error });
  }
}

export async function writeContexts(file: string, { current, byName }: Contexts): Promise<void> {
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  const text = JSON.stringify({ version: VERSION, current, contexts: Object.fromEntries(byName) }, undefined, 2);
  try {
    await replaceFile(file, `${text}\n`);
  } catch (error) {
    throw new Failure('failed', `cannot write the contexts: ${String(error)}`, { cause: error });
  }
}

function contextsFrom(document: unknown, onUnknown: (field: string) => void): Contexts {
  const { version, current, contexts, ...unknown } = recordFrom(document, 'the file');
  if (version !== VERSION) {
    throw new Error(
      `it has version ${JSON.stringify(version)}, and this release of quoratectl supports version ${VERSION}`,
    );
  }
  for (const field of Object.keys(unknown)) onUnknown(field);
  const named = Object.entries(recordFrom(contexts ?? {}, 'contexts'));
  const byName = new Map(named.map(([name, context]) => [name, contextFrom(name, context)]));
  if (current !== undefined && typeof current !== 'string') throw new Error('current must be the name of a context');
  return { current, byName };
}

function contextFrom(name: string, value: unknown): Context {
  const entries = Object.entries(recordFrom(value, name));
  for (const [field, text] of entries) {
    if (!contextFields.some((known) => known === field)) throw new Error(`${name}.${field} is not a known setting`);
    if (typeof text !== 'string') throw new Error(`${name}.${field} must be a string`);
  }
  return Object.fromEntries(entries);
}

function recordFrom(value: unknown, what: string): Readonly<Record<string, unknown>> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  throw new Error(`${what} must be an object`);
}

const HIDDEN = '(hidden)';

/** Masks the secrets in a setting: a password, alone or in `user:password`, and the credentials in endpoint URLs. */
export function maskSecrets(name: string, value: string): string {
  if (name === 'password') return HIDDEN;
  if (name === 'user') return value.replace(/:.*/s, `:${HIDDEN}`);
  // Mask everything up to the last @, because a password may contain commas and @.
  return name === 'endpoints' ? value.replace(/^(\w+:\/\/)?.*@/s, `$1${HIDDEN}@`) : value;
}

export function maskedContext(context: Context): Context {
  return Object.fromEntries(Object.entries(context).map(([field, value]) => [field, maskSecrets(field, value)]));
}
