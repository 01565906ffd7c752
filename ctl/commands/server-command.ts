/** Locates the `quorate` command. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findPackageRoot } from '#common/platform/package-root.js';

/** Paths of the server script relative to npm's `quorate.cmd`: in a global installation, and in a project. */
const SHIM_SCRIPTS = ['node_modules/quorate/dist/server/quorate.cjs', '../quorate/dist/server/quorate.cjs'];

/**
 * Returns the program to spawn and its first arguments. On Windows npm installs a `.cmd` shim, which only a shell can start. A shell
 * would interpret the arguments, so the shim's script runs directly.
 */
export function serverCommand(
  searchPath = process.env['PATH'] ?? '',
  from = import.meta.url,
): readonly [string, ...string[]] {
  const root = findPackageRoot(from);
  const sibling = root?.isWorkspace === true ? '../server/dist/quorate.cjs' : 'dist/server/quorate.cjs';
  const siblings = root === undefined ? [] : [fileURLToPath(new URL(sibling, root.folder))];
  const shimmed = searchPath
    .split(delimiter)
    .filter((folder) => folder !== '' && existsSync(join(folder, 'quorate.cmd')))
    .flatMap((folder) => SHIM_SCRIPTS.map((script) => join(folder, script)));
  const script = [...siblings, ...shimmed].find((path) => existsSync(path));
  return script === undefined ? ['quorate'] : [process.execPath, script];
}
