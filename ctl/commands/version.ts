/** The `version` command. */
import { ownVersion } from '../../common/platform/package-root.ts';
import { doneView } from '../output/view.ts';
import type { Command } from './command.ts';

export const version: Command = async () => {
  const own = ownVersion();
  return doneView(`quoratectl ${own}`, { version: own }, own);
};
