/** Describes a recipe to `contract.slow.test.ts`. */
import { z } from 'zod';
import type { Client } from '../../../../client/index.ts';

/** The properties that the contract requires of a callback's argument. */
export interface Owner {
  readonly signal: AbortSignal;
  readonly stopSignal: AbortSignal;
  assertHeld(): void;
}

export interface StopOptions {
  readonly signal?: AbortSignal;
  readonly stopTimeout?: number;
  readonly progressTimeout?: number;
  /** Passed only to the recipes of `lockRows`. */
  readonly lockDelay?: number;
}

export type Call = (options: { readonly timeout?: number; readonly signal?: AbortSignal }) => Promise<unknown>;
/** Sets up the preconditions of a call, and returns the call. */
export type PrepareCall = (client: Client) => Call | Promise<Call>;

/** Every field is required, so that a new recipe states which rules do not apply to it, with null or an empty table. */
export interface RecipeRow {
  /** Calls the method of `Client` with `name`, and with `extra` added to its options. */
  readonly create: ((client: Client, name: string, extra: object) => unknown) | null;
  /** The calls that wait, by their names in the outage table of contributing/recipe-contract.md. */
  readonly calls: Readonly<Record<string, PrepareCall>>;
  /** Runs `callback` with exclusive ownership, so that the same call of a second client has to wait. */
  readonly run:
    | ((client: Client, callback: (owner: Owner) => Promise<void>, options: StopOptions) => Promise<unknown>)
    | null;
  /** Writes a Date as JSON under `dateSchema`, which cannot read it back. */
  readonly writeDate: ((client: Client) => Promise<unknown>) | null;
  /** For each kind of listener, iterator or waiter that is not a plain watch, returns a function that adds one. */
  readonly subscriptions: Readonly<Record<string, (client: Client) => Promise<() => unknown>>>;
}

export const dateSchema = z.date();
export const numberSchema = z.number();
export const noop = (): void => undefined;

/** Calls a method with more arguments than its type allows, as a JavaScript program can. */
export function callUntyped(client: Client, method: keyof Client, ...args: readonly unknown[]): unknown {
  return Reflect.apply(client[method] as () => unknown, client, args);
}
