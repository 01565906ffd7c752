/**
 * What the console's API sends to its page. A screen is a list of blocks, such as tables and notices, which the page
 * renders without knowing their subject. All times are Unix milliseconds on the member's clock.
 */

/** The address of a screen: its name in `screen`, and its filters. The page keeps it in the URL. */
export type Route = { readonly screen: string } & Readonly<Record<string, string>>;

export type Tone = 'good' | 'neutral' | 'warning' | 'critical';

/** Text that may be a link, a state with an icon, or a user's name or value in a monospaced font. */
export interface Text {
  readonly text: string;
  readonly to?: Route | undefined;
  readonly tone?: Tone | undefined;
  readonly isCode?: boolean;
  /** The text is a list, which is shortened later than other text. */
  readonly isLong?: boolean;
}

export type Cell = string | number | Text | { readonly at: number } | { readonly actions: readonly Action[] } | null;

/** A change that the user can request. The page asks for confirmation, and then posts `args` to `action/NAME`. */
export interface Action {
  readonly name: string;
  readonly label: string;
  readonly args: Readonly<Record<string, string>>;
  readonly question: string;
  readonly consequence: string;
  /** The text that the user must type to confirm a destructive action. */
  readonly typed?: string;
  /** A value that the user edits in the dialog. The page sends the result as the argument `value`. */
  readonly content?: string;
  /** Whether `content` is JSON. The page then asks before it sends a result that is not. */
  readonly isJson?: boolean;
}

/** The API applies this check to an action's `content`, and the page applies it to the user's edit. */
export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

export interface Table {
  readonly kind: 'table';
  readonly title: string;
  readonly columns: readonly string[];
  /** `id` keeps the focus in a row while the table is refreshed. */
  readonly rows: readonly { readonly id: string; readonly cells: readonly Cell[] }[];
  /** What an empty table would contain, and a command or code that creates it. */
  readonly empty: { readonly text: string; readonly example?: string };
  readonly pages: readonly Text[];
}

export interface Notice {
  readonly kind: 'notice';
  readonly tone: Tone;
  readonly title: string;
  readonly lines: readonly Cell[];
}

/** A problem. Unless it is critical, the page shows the details only on demand. Backticks enclose code. */
export interface FindingBlock {
  readonly kind: 'finding';
  /** Keeps the details open while the screen is refreshed. */
  readonly id: string;
  readonly tone: Tone;
  readonly title: string;
  readonly subjects: readonly Text[];
  readonly descriptions: readonly string[];
  readonly effect: string;
  readonly advice: string;
}

/** The load of the whole cluster in up to one hour. Each series has one value per step, or null if there is none. */
export interface Sample {
  readonly kind: 'charts';
  /** The start of the first step. The last step is still in progress. */
  readonly fromMs: number;
  readonly stepMs: number;
  /** Requests per second. */
  readonly requests: readonly (number | null)[];
  readonly latencyMs: readonly (number | null)[];
  readonly syncMs: readonly (number | null)[];
  readonly lockWaiters: readonly (number | null)[];
  /** Whether the data of a member is missing for some of the time. */
  readonly isPartial: boolean;
}

export interface Diagram {
  readonly kind: 'diagram';
  readonly nodes: readonly {
    readonly name: string;
    readonly role: string;
    readonly note: string;
    readonly tone: Tone;
  }[];
  /** `from` and `to` are indexes into `nodes`. */
  readonly links: readonly { readonly from: number; readonly to: number; readonly isBroken: boolean }[];
}

export interface Timeline {
  readonly kind: 'timeline';
  readonly title: string;
  readonly spans: readonly { readonly lane: string; readonly from: number; readonly to: number; readonly tone: Tone }[];
}

export type Block =
  | Table
  | Notice
  | FindingBlock
  | { readonly kind: 'verdict'; readonly tone: Tone; readonly title: string; readonly text: string }
  | Sample
  | Diagram
  | Timeline
  | { readonly kind: 'facts'; readonly items: readonly (readonly [label: string, value: Cell])[] }
  | {
      readonly kind: 'tabs';
      readonly label: string;
      readonly tabs: readonly (Text & { readonly isCurrent: boolean })[];
    }
  | { readonly kind: 'value'; readonly content: string }
  | { readonly kind: 'diff'; readonly title: string; readonly before: string; readonly content: string };

/**
 * A search field, or a choice if it has `options`. Its value is the route's parameter `name`. Of the route's other
 * parameters, a search keeps only those that select the screen: `name`, `namespace` and `view`.
 */
export interface Filter {
  readonly name: string;
  readonly label: string;
  readonly placeholder?: string;
  readonly options?: readonly (readonly [value: string, label: string])[];
}

export interface Screen {
  readonly title: string;
  /** The screens above this one. */
  readonly parents?: readonly Text[];
  readonly filters?: readonly Filter[];
  readonly actions?: readonly Action[];
  readonly blocks: readonly Block[];
  /** How often the page reloads the screen. The default and the minimum are 2,000. */
  readonly refreshMs?: number;
}

export interface Session {
  readonly member: string;
  readonly user?: string | undefined;
  /** An opaque ID of the current login, which is no credential. Undefined without authentication. */
  readonly login?: string | undefined;
  readonly cluster: string;
  /** The number of objects by screen, for the navigation. */
  readonly counts: Readonly<Record<string, number>>;
  readonly hasLeader: boolean;
  /** Why the screens have no actions. */
  readonly readOnlyReason?: string | undefined;
  readonly now: number;
}

/** The response to `view/SCREEN`. A failed request has `error` instead of `screen`. `view` returns only `session`. */
export interface ViewReply {
  readonly session?: Session;
  readonly screen?: Screen;
  readonly error?: string;
  /** For a user who may not see the screen, the parts of it that the user may be able to see. */
  readonly suggestions?: readonly Text[];
}

/** The response to `action/NAME`: what was done and where to go next, or an error. */
export interface ActionReply {
  readonly done?: string;
  readonly to?: Route | undefined;
  readonly error?: string;
  /** After a conflict, the action on the newer state. The `content` of an edit is then the newer value. */
  readonly retry?: Action;
}
