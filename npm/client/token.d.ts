// The public interface of `quipu-crdt/token`, for the application's server. A page must never see the secret.

export interface Grant {
  /** Names the client in rate limits and in presence. */
  user?: string;
  /** The keys that the client may read, as Redis glob patterns. */
  read?: readonly string[];
  /** The keys that the client may read and write. */
  write?: readonly string[];
  /** The lifetime of the token. Default: one hour. */
  seconds?: number;
}

/** Returns a token for `connect`: a JSON Web Token, signed with the server's `--token-secret`. */
export declare function sign(secret: string, grant: Grant): string;

/**
 * Returns the pattern that matches exactly this text. Use it for names that users choose: a user named `*`
 * must not get `cart:*`.
 */
export declare function literal(text: string): string;
