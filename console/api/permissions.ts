/** Removes the actions that the user may not take from a screen. The member checks every action again when it runs. */
import { parseLeaseId, prefixRange, singleKey } from '../../ctl/inspect/index.js';
import type { ConsoleAccess } from '../../server/http/console/console-port.js';
import type { Action, Block, Cell, Screen } from '../protocol.js';
import { bytesOfId } from './request.js';

/** What an action changes: the cluster, the key in `args.key`, the lease in `args.lease`, or the recipe in `args.name`. */
export type Target = 'cluster' | 'key' | 'lease' | 'cron/' | 'queue/';

export function withAllowedActions(
  screen: Screen,
  access: ConsoleAccess,
  targetOf: (action: string) => Target | undefined,
): Screen {
  const allowed = (actions: readonly Action[]): readonly Action[] =>
    actions.filter(({ name, args }) => access.readOnlyReason === undefined && mayChange(access, targetOf(name), args));
  return {
    ...screen,
    actions: allowed(screen.actions ?? []),
    blocks: screen.blocks.map((one) => filtered(one, allowed)),
  };
}

function mayChange(access: ConsoleAccess, target: Target | undefined, args: Action['args']): boolean {
  if (access.isRoot) return true;
  const { key = '', lease = '', namespace = '', name = '' } = args;
  switch (target) {
    case 'key':
      return access.mayWrite(singleKey(bytesOfId(key)));
    case 'lease':
      return access.mayRevoke(parseLeaseId('lease', lease));
    case 'cron/':
    case 'queue/':
      // Without a selected namespace, a name with a slash is a full name.
      return access.mayWrite(prefixRange(Buffer.from(`${name.includes('/') ? '' : namespace + target}${name}/`)));
    case 'cluster':
    case undefined:
      return false;
  }
}

/** A column without any remaining action is removed. */
function filtered(block: Block, allowed: (actions: readonly Action[]) => readonly Action[]): Block {
  const place = block.kind === 'table' ? block.columns.indexOf('Actions') : -1;
  if (block.kind !== 'table' || place < 0) return block;
  const actionsIn = (cell: Cell = null): readonly Action[] =>
    typeof cell === 'object' && cell !== null && 'actions' in cell ? allowed(cell.actions) : [];
  const rows = block.rows.map((row) => ({ row, actions: actionsIn(row.cells[place]) }));
  const isEmpty = rows.every(({ actions }) => actions.length === 0);
  return {
    ...block,
    columns: isEmpty ? block.columns.toSpliced(place, 1) : block.columns,
    rows: rows.map(({ row, actions }) => ({
      ...row,
      cells: isEmpty ? row.cells.toSpliced(place, 1) : row.cells.with(place, { actions }),
    })),
  };
}
