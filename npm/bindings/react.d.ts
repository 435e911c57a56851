// The public interface of `quipu-crdt/react`.
import type { Client, CollectionOptions, Options, Presence, Schema, ServerCounter, ServerHash, ServerSet, State } from "quipu-crdt/client";
import type { ReactElement, ReactNode } from "react";

export type ProviderProps = { children?: ReactNode } & (
  | (Options & {
      /** The addresses, as for `connect`. An empty list gives storage and other tabs without a server. */
      sites: string | readonly string[];
      client?: never;
    })
  | {
      /** A client that the application connects and closes itself. */
      client: Client | undefined;
      sites?: never;
    }
);

/**
 * Gives its children a client. It connects after mounting, so never on the server, and closes the client when it unmounts.
 *
 * A change of `sites` or of an option makes a new client. Only `token` and `onError` can change without one.
 */
export declare function QuipuProvider(props: ProviderProps): ReactElement;

/** Returns the provider's client. It is undefined on the server, and until the provider has mounted. */
export declare function useClient(): Client | undefined;

export type Status = Pick<Client, "online" | "site" | "saved" | "unsavedKeys" | "error" | "closed">;

/** Returns the status of the provider's client. Without a client, it is offline and not `saved`. */
export declare function useStatus(): Status;

/** An open key, a presence, a replica or a part. */
export interface Source {
  readonly value: unknown;
  subscribe(listener: () => void): () => void;
}

type Flag = "loaded" | "saved" | "error" | "removed" | "truncated" | "size" | "canUndo" | "canRedo";

/** The value of a source, and those flags that it has. It is the same object until the source changes. */
export type Snapshot<S extends Source> = Readonly<Pick<S, "value" | (Flag & keyof S)>>;

/**
 * Returns the value of a source, and renders again when the source changes.
 *
 * `serverValue` replaces it on the server and during hydration. Pass it if the source differs between the two.
 */
export declare function useValue<S extends Source>(source: S, serverValue?: S["value"]): S["value"];
export declare function useValue<S extends Source>(source: S | null | undefined, serverValue?: S["value"]): S["value"] | undefined;

/** Like `useValue`, with the flags. */
export declare function useSnapshot<S extends Source>(source: S, serverSnapshot?: Snapshot<S>): Snapshot<S>;
export declare function useSnapshot<S extends Source>(source: S | null | undefined, serverSnapshot?: Snapshot<S>): Snapshot<S> | undefined;

/**
 * A key that a component holds open. All members but `reopen` are undefined on the server, while the key is null, and until
 * the device's storage is read.
 */
export type Opened<S extends Source> = (
  | ({ readonly handle: S } & Snapshot<S>)
  | { readonly [Name in "handle" | keyof Snapshot<S>]?: undefined }
) & {
  /** Releases the key and opens it again, as is necessary after `discard`. */
  readonly reopen: () => void;
};

/**
 * Opens a state, and releases it when the key changes or the component unmounts. A failure to open it is thrown to the
 * nearest error boundary. `schema` is read only when the key is opened, so it can be written in place.
 */
export declare function useOpen<S extends Schema>(key: string | null | undefined, schema: S): Opened<State<S>>;

/** Like `useOpen`, for a counter of the server. */
export declare function useCounter(key: string | null | undefined): Opened<ServerCounter>;

/** Like `useOpen`, for a set of the server. */
export declare function useSet(key: string | null | undefined, options?: CollectionOptions): Opened<ServerSet>;

/** Like `useOpen`, for a hash of the server. */
export declare function useHash(key: string | null | undefined, options?: CollectionOptions): Opened<ServerHash>;

/** Like `useOpen`, for the other clients at a key. It publishes `own`, if that is given, until the component unmounts. */
export declare function usePresence<T = unknown>(key: string | null | undefined, own?: T | null): Opened<Presence<T>>;

export {};
