import { channel } from 'node:diagnostics_channel';

/** Subscribes to a diagnostics channel and returns a function that unsubscribes. */
export function subscribe<Message>(name: string, listener: (message: Message) => void): () => void {
  const listen = (message: unknown): void => listener(message as Message);
  channel(name).subscribe(listen);
  return () => {
    channel(name).unsubscribe(listen);
  };
}
