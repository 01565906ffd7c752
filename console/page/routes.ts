/** Keeps the current screen and its filters in the URL, so that every state of the console has a link. */
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Route } from '../protocol.ts';

/** The entries of the navigation: the screen, its label, the key that opens it after `g`, and the screen of its details. */
export const SECTIONS = [
  { screen: 'overview', label: 'Overview', key: 'o' },
  { screen: 'members', label: 'Members', key: 'm' },
  { screen: 'locks', label: 'Locks', key: 'l', detail: 'lock' },
  { screen: 'keys', label: 'Keys', key: 'k', detail: 'key' },
  { screen: 'schedules', label: 'Schedules', key: 's', detail: 'schedule' },
  { screen: 'services', label: 'Services', key: 'v', detail: 'service' },
  { screen: 'partitions', label: 'Partitions', key: 'p', detail: 'partition-set' },
  { screen: 'work-sets', label: 'Work sets', key: 'w', detail: 'work-set' },
  { screen: 'queues', label: 'Queues', key: 'q', detail: 'queue' },
  { screen: 'feeds', label: 'Feeds', key: 'f', detail: 'feed' },
  { screen: 'leases', label: 'Leases', key: 't', detail: 'lease' },
  { screen: 'clients', label: 'Clients', key: 'c', detail: 'client' },
  { screen: 'events', label: 'Events', key: 'e' },
] as const satisfies readonly { screen: string; label: string; key: string; detail?: string }[];

export function hrefOf({ screen, ...params }: Route): string {
  const query = new URLSearchParams(params).toString().replaceAll('%2F', '/');
  return `#/${screen}${query === '' ? '' : `?${query}`}`;
}

function currentRoute(): Route {
  const [, screen = 'overview', query = ''] = /^#\/([a-z-]+)(?:\?(.*))?$/.exec(location.hash) ?? [];
  return { ...Object.fromEntries(new URLSearchParams(query)), screen };
}

/** The state of an entry in the tab's history: the user who opened it, and its URL fragment. */
interface Visit {
  readonly user: string;
  readonly hash: string;
}

const HOME = hrefOf({ screen: 'overview' });
/** Undefined until the member has responded. `user` is undefined on the login form, and without authentication. */
let viewer: { readonly user: string | undefined } | undefined;

/**
 * A URL names keys and filters, so an entry of the history shows its URL only to the user who opened it. A link that
 * was opened on the login form belongs to the next user.
 */
function guardUrl(): void {
  if (viewer === undefined) return;
  const { user } = viewer;
  const visit = history.state as Visit | null;
  const hash = visit === null ? location.hash : visit.user === user ? visit.hash : HOME;
  const isClaimed = user !== undefined && visit?.user !== user;
  if (isClaimed || hash !== location.hash) history.replaceState(isClaimed ? { user, hash } : visit, '', hash || '#');
}

/** Sets the user who sees the page. Returns whether that has changed the route. */
export function setViewer(user: string | undefined): boolean {
  const before = location.hash;
  viewer = { user };
  guardUrl();
  if (location.hash !== before) dispatchEvent(new Event('hashchange'));
  return location.hash !== before;
}

/** Replaces the route after a logout, so that no later login returns to it. */
export function forgetRoute(): void {
  viewer = { user: undefined };
  history.replaceState(null, '', HOME);
  dispatchEvent(new Event('hashchange'));
}

export function useRoute(): Route {
  const [route, setRoute] = useState(currentRoute);
  useLayoutEffect(() => {
    const update = (): void => {
      guardUrl();
      setRoute(currentRoute());
    };
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}

/**
 * Scrolls to the top after a link was followed: of the list for one of its pages, and otherwise of the screen. Back and
 * Forward keep the position that the browser restores.
 */
export function installScrolling(): void {
  let clicked: HTMLAnchorElement | null = null;
  addEventListener('click', ({ target }) => (clicked = target instanceof Element ? target.closest('a') : null));
  addEventListener('hashchange', ({ newURL }) => {
    if (clicked !== null && clicked.href === newURL) {
      const start = clicked.closest('.pages')?.parentElement ?? document.body;
      if (start.getBoundingClientRect().top < 0) start.scrollIntoView();
    }
    clicked = null;
  });
}

/** Installs the shortcuts: `/` focuses the search field, and `g` followed by a letter opens a screen. */
export function installShortcuts(): void {
  let previous = '';
  addEventListener('keydown', (event) => {
    const isTyping =
      event.target instanceof Element && event.target.closest('input, textarea, select, dialog') !== null;
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    const section = previous === 'g' ? SECTIONS.find(({ key }) => key === event.key) : undefined;
    const search = event.key === '/' ? document.querySelector<HTMLInputElement>('search input') : null;
    previous = event.key;
    if (section !== undefined) location.hash = hrefOf({ screen: section.screen });
    if (search === null) return;
    event.preventDefault();
    search.select();
    search.focus();
  });
}
