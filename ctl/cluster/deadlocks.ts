/** Who waits for whom, and whether that leads back to where it began. */
import { type Attempt, type Queue, whoIs } from './grants.js';

/** `who` waits for a name that the next one in the circle holds. */
export interface Link {
  readonly who: string;
  readonly waitsFor: string;
  /** Of what it waits for, without its kind. */
  readonly name: string;
  /** Of the one that holds it. */
  readonly token: number;
}

export type Circle = readonly Link[];

/** Clients that say no owner are told apart by their lease. */
const identityOf = ({ owner, lease }: Attempt): string => (owner === '' ? `lease ${lease}` : owner);

/**
 * Only the first ones of each queue are known, so a circle may be missed. And one client may wait in one place while it works in another:
 * then its circle ends by itself.
 */
export function circlesIn(queues: readonly Queue[]): readonly Circle[] {
  const links = new Map<string, { readonly link: Link; readonly to: string }[]>();
  for (const { kind, name, granted, waiting } of queues) {
    // Candidates have other work meanwhile.
    if (kind === 'election') continue;
    for (const waiter of waiting) {
      const from = identityOf(waiter);
      const own = links.get(from) ?? [];
      links.set(from, own);
      for (const holder of granted) {
        if (holder.isBar || identityOf(holder) === from) continue;
        const link = { who: whoIs(waiter), waitsFor: `${kind} ${name}`, name, token: holder.token };
        own.push({ link, to: identityOf(holder) });
      }
    }
  }
  const circles: Circle[] = [];
  const done = new Set<string>();
  for (const start of links.keys()) {
    const circle = circleFrom(start, links, done);
    if (circle !== undefined) circles.push(circle);
  }
  return circles;
}

/** Goes along the links until one leads to where the path has been. `done`: from there no new circle is found. */
function circleFrom(
  start: string,
  links: ReadonlyMap<string, readonly { readonly link: Link; readonly to: string }[]>,
  done: Set<string>,
): Circle | undefined {
  const path: { readonly at: string; readonly links: { readonly link: Link; readonly to: string }[]; taken?: Link }[] =
    [];
  const places = new Map<string, number>();
  const enter = (at: string): void => {
    places.set(at, path.length);
    path.push({ at, links: [...(links.get(at) ?? [])] });
  };
  if (!done.has(start)) enter(start);
  for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
    const next = step.links.pop();
    if (next === undefined) {
      done.add(step.at);
      places.delete(step.at);
      path.pop();
      continue;
    }
    step.taken = next.link;
    const place = places.get(next.to);
    if (place !== undefined) {
      for (const { at } of path) done.add(at);
      return path.slice(place).flatMap(({ taken }) => (taken === undefined ? [] : [taken]));
    }
    if (!done.has(next.to)) enter(next.to);
  }
  return undefined;
}

export function circleText(circle: Circle): string {
  return circle.map(({ who, waitsFor }) => `${who} waits for ${waitsFor}`).join(', whose holder ');
}
