/** The actions that read and write single keys and ranges. */
import type { Call, Compare, Range } from '../../checkers/operation.ts';
import { between, chance, pick } from './draw.ts';
import { MANY_KEYS, type Span } from './keys.ts';
import { fresh, type Action, type ActionContext } from './action-context.ts';

export const put: Action = (context) => {
  const key = context.keys.any(context.client, context.random);
  return context.sendWithRetries(() => ({ kind: 'put', key, value: fresh(context) }));
};

export const get: Action = (context) => {
  const key = context.keys.any(context.client, context.random);
  return context.sendWithRetries(() => read(context, { key }));
};

export const range: Action = (context) => {
  const { random, keys } = context;
  const span = chance(random, 20) ? MANY_KEYS : keys.span(random);
  return context.sendWithRetries(() => read(context, span));
};

export const deleteKey: Action = (context) => {
  const key = context.keys.any(context.client, context.random);
  return context.sendWithRetries(() => ({ kind: 'deleteRange', key }));
};

export const deleteRange: Action = (context) => {
  const span = context.keys.span(context.random);
  return context.sendWithRetries(() => ({ kind: 'deleteRange', ...span }));
};

export const swapByRevision: Action = (context) => swap(context, (key) => byRevision(context, key));

export const swapByValue: Action = (context) =>
  swap(context, (key) => {
    const { value, modRevision } = context.sightings.of(key);
    // A missing key has no value to compare.
    return modRevision === 0 ? byRevision(context, key) : { key, target: 'value', is: 'equal', operand: value };
  });

/** Picks a recent revision or, sometimes, the next one, which may not exist yet. */
export function someRevision({ random, sightings, mix }: ActionContext): number {
  if (chance(random, 6)) return sightings.revision + 1;
  return Math.max(1, sightings.revision - random.below(mix.historyDepth));
}

function read(context: ActionContext, where: { key: string } | Span): Call {
  const { random } = context;
  const what: Range = {
    kind: 'range',
    ...where,
    revision: chance(random, 30) ? someRevision(context) : 0,
    limit: chance(random, 20) ? between(random, 1, 5) : 0,
  };
  return { ...what, read: chance(random, 60) ? 'linearizable' : 'serializable' };
}

async function swap(context: ActionContext, guard: (key: string) => Compare): Promise<void> {
  const { keys, client, random } = context;
  const key = keys.any(client, random);
  const get: Range = { kind: 'range', key, revision: 0, limit: 0 };
  if (chance(random, 30)) await context.send({ ...get, read: pick(random, ['linearizable', 'serializable']) });
  await context.sendWithRetries(() => ({
    kind: 'txn',
    compares: [guard(key)],
    success: [{ kind: 'put', key, value: fresh(context) }],
    failure: chance(random, 60) ? [get] : [],
  }));
}

function byRevision({ sightings }: ActionContext, key: string): Compare {
  return { key, target: 'mod', is: 'equal', operand: sightings.of(key).modRevision };
}
