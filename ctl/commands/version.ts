/** The `version` command. */
import { ownVersion } from '#common/platform/package-root.js';
import { doneView } from '../output/view.js';
import type { Command } from './command.js';

export const version: Command = async () => {
  const own = ownVersion();
  return doneView(`quoratectl ${own}`, { version: own }, own);
};
