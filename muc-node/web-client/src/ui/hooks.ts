// Hooks that the components share.
import { type ComponentChild, createContext } from "preact";
import { useCallback, useContext, useEffect, useLayoutEffect, useState } from "preact/hooks";
import type { Client } from "../state/client";
import { findPeople, isAddress, matchesPerson } from "../state/people";
import { t } from "../text/catalogue";

export interface Shell {
  client: Client;
  /** Replaces the open dialog. Without an argument, closes it. */
  showDialog: (dialog?: ComponentChild) => void;
}

export const ShellContext = createContext<Shell | undefined>(undefined);

export function useShell() {
  const shell = useContext(ShellContext);
  if (!shell) throw new Error("the component is outside the application");
  return shell;
}

/** Runs `load` whenever its identity changes. The previous result stays until the next one arrives. */
export function useLoaded<T>(load: () => Promise<T>) {
  const [state, setState] = useState<{ value?: T; error?: unknown }>({});
  useEffect(() => {
    let current = true;
    void load()
      .then(
        (value) => ({ value }),
        (error: unknown) => ({ error }),
      )
      .then((result) => current && setState(result));
    return () => void (current = false);
  }, [load]);
  return state;
}

/** `absence` explains a finished search without results. */
export function usePeople(search: string) {
  const { client } = useShell();
  const text = search.trim();
  const { value } = useLoaded(useCallback(async () => ({ text, all: await findPeople(client, text) }), [client, text]));
  // Enter must not pick a person from the response to an earlier search.
  const people = value?.all.filter((person) => value.text === text || matchesPerson(person, text)) ?? [];
  const isWrongAddress = isAddress(text) && text !== client.account.jid;
  const reason = !client.connected ? t.searchOffline : isWrongAddress ? t.failures.get("unknown-person") : t.noMatches;
  return { people, absence: text && value?.text === text && people.length === 0 ? reason : undefined };
}

/** Tracks the progress and the failure of an action that the user starts. */
export function useAction() {
  const [state, setState] = useState<{ busy?: boolean; error?: unknown }>({});
  const run = async (action: () => unknown) => {
    setState({ busy: true });
    try {
      await action();
      setState({});
    } catch (error) {
      setState({ error });
    }
  };
  return { ...state, run: (action: () => unknown) => void run(action) };
}

export function useWindowEvent<K extends keyof WindowEventMap>(name: K, listener: (event: WindowEventMap[K]) => void) {
  useLayoutEffect(() => {
    addEventListener(name, listener);
    return () => removeEventListener(name, listener);
  }, [name, listener]);
}

/** -1 for the up arrow, 1 for the down arrow, and otherwise 0. */
export const arrowStep = ({ key }: KeyboardEvent) => Number(key === "ArrowDown") - Number(key === "ArrowUp");
