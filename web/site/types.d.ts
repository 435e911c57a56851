// Types of the data that the site passes around.

/** The possible content of an element. */
export type Child = string | number | Node | null | undefined | false | readonly Child[];

export type Language = "javascript" | "python";

/** A node to run: a source, or one of Quipu's built-in nodes. */
export type Program = { language: Language; source: string } | { builtin: string };

/** A request to a node, a fault, or its end, at a time in milliseconds. */
export type Action = { at: number } & (
  | { node: string; request: Record<string, any> }
  | { cut: [string, string] }
  | { heal: [string, string] }
  | { kill: string }
  | { restart: string }
);

/** The scene of a live cluster. */
export interface Scene {
  nodeCount: number;
  latency: number;
  until: number;
  actions: any[];
  seed?: number;
  /** The time that tells the story, shown where motion is unwanted. Without it, the end. */
  moment?: number;
  program?: "start" | "solution";
  /** An adversary also puts changes into the past. */
  seqKv?: "maelstrom" | "adversary";
  game?: Game;
}

/** The game of a reader who is the network. */
export interface Game {
  /** The goal, in one line. */
  goal: string;
  /** The name of a rule in `cluster/rules.js`. */
  rule: string;
  /** True if the reader can restart nodes. */
  restarts?: boolean;
  /** The milliseconds in which the nodes must agree, if no message is lost. */
  deadline?: number;
  /** The value of a register before its first write. */
  initial?: string;
}

export type HandScene = Pick<Scene, "nodeCount" | "seqKv" | "game">;

export interface Poster {
  states: any[];
  replies: any[];
  /** The messages to and from stores. */
  messages: any[];
  /** The number of rows for which the table of a merge needs room. */
  rows: number;
}

/** A message, a request or a node's memory, as plain data. */
export type Body = Record<string, any>;

/** An input of a node, with its memory before and after. `from` is a peer, or null for a client. */
export interface Step {
  at: number;
  node: string;
  from: string | null;
  body: Body;
  before: Body | null;
  after: Body | null;
}

/** The memory of the nodes during a run. */
export interface Memory {
  states: { node: string; at: number; state: Body | null }[];
  steps: Step[];
  /** The calls to stores, each with the time at which its client's request arrived. */
  calls?: { node: string; question?: number; sent: number; requested?: number }[];
}

/** A call of a node to a store. */
export interface StoreCall {
  id: string;
  /** The index among the actions of the client's request that it serves. */
  request?: number;
  node: string;
  store: string;
  key: string;
  body: Body;
  answer?: Body;
  sent: number;
  /** The time at which it reached the store. */
  served?: number;
  /** The time at which its answer arrived, or at which it or its answer was lost. */
  ended?: number;
  isLost: boolean;
  /** The newest value of its key before and after it. */
  before?: any;
  after?: any;
  /** The last earlier call on its key for the same request, and the last one that the store has accepted as a write. */
  basis?: StoreCall;
  lastWrite?: StoreCall;
}

/** An event of a figure. */
export interface Happening {
  at: number;
  words: string;
  /** The phrase by which a worked example selects it, such as `n0 hears from n1`. */
  name?: string;
  step?: Step;
  /** The sender and the receiver of a message without a step, such as a request to a store. */
  call?: { from: string; node: string };
  /** The call to a store that it belongs to. */
  callId?: string;
  /** The index among the actions of the client's request that it belongs to. */
  request?: number;
  isQuiet?: boolean;
  /** True for the step at which a failing run goes wrong. */
  isGuilty?: boolean;
}

/** A message on its way. `question` pairs a request to a store with its answer. */
export interface Packet {
  from: string;
  to: string;
  body: Body;
  question?: number;
  /** The client's request for which a node calls a store: its number, and the time of its arrival. */
  origin?: { number: number; at: number };
}

/** A message of a game by hand. A call to a store and its answer share their `callId`, and the index of their `request`. */
export interface Sent extends Packet {
  sent: number;
  kind: "peer" | "service";
  callId?: string;
  request?: number;
}

/** A message that waits for the reader. Moves name it by `id`, and the figure shows its `number`. */
export interface Waiting extends Sent {
  id: string;
  number: number;
  canBeStale?: boolean;
}

/** A move of a reader who is the network. `settle` delivers everything for a while, and then reads each node. */
export type Move =
  | { kind: "request"; node: string; request: Body }
  | { kind: "timer"; node: string }
  | { kind: "restart"; node: string }
  | { kind: "deliver" | "repeat" | "drop" | "stale"; id: string }
  | { kind: "settle" };

/** The result of a list of moves. */
export interface HandTrace extends Memory {
  actions: { at: number; node: string; request: Body }[];
  replies: { request: number; at: number; body: Body }[];
  readings: { node: string; at: number; body: Body }[];
  messages: (Sent & { arrived: number | null; end: number })[];
  /** One entry for each move. It `isSkipped` if the program has no such message or timer. */
  log: { at: number; move: Move; message?: Waiting; isSkipped?: boolean; deadline?: number; finals?: (Body | null)[] }[];
  waiting: Waiting[];
  /** The nodes that have a timer. */
  timers: string[];
  problem: Problem | null;
}

/** The arrival of a message in a failing run, with its body as JSON, or a crash or restart of the node `to`. */
export interface Input {
  at: number;
  kind: "message" | "crash" | "restart";
  from: string;
  to: string;
  body: string | null;
}

/** All that a topic says before its task, as HTML. */
export interface Teaching {
  title: string;
  /** The prerequisites. */
  needs: string;
  problem: string;
  /** The idea, why it works, its costs and its uses. */
  explanation: { heading: string; body: string }[];
}

/** A scene, with a broken and a fixed node by language. */
export interface Staged {
  cluster: Scene;
  start: Record<string, string>;
  solution: Record<string, string>;
  /** The name of its set of buttons in `cluster/actions.js`. A task without one has that of its workload. */
  buttons?: string;
  /** The states and answers at the telling moment of the scene. */
  posters?: Partial<Record<"start" | "solution", Poster>>;
}

/** The figure of a topic without a task. */
export interface Figure extends Staged {
  buttons: string;
}

/** A challenge of Gossip Glomers. The texts are HTML. */
export interface Challenge {
  name: string;
  title: string;
  text: string;
  messages: string;
}

/** A topic with a task. The texts are HTML. */
export interface Task extends Teaching, Staged {
  /** The key of saved progress and code. An address may have it in place of the slug. */
  name: string;
  /** The name of the topic: its directory, and its name in addresses. */
  slug: string;
  part: string;
  task: string;
  /** The formats of the requests and replies. */
  messages: string;
  hints: Record<Language, string>[];
  /** The reason why the solution works. Missing, like the solution, if the course is served without solutions. */
  why?: string;
  /** The usual name of the solution, with a description. */
  built: string;
  /** A sentence for an interview. */
  say: string;
  /** The limits of the solution. */
  limits: string;
  options: Record<string, any>;
  /** The load, the faults and the deadline of the test, in words. The build adds them. */
  conditions?: string;
  lessons?: string[];
  compare?: string[];
  /** The merges whose laws are checked. */
  merges?: { name: string }[];
  /** The situations in which the node is measured. */
  trials?: { name: string }[];
  /** The requirements of the task's text that the test runs do not check. */
  requires?: string[];
  /** The techniques that `built` describes. The praise uses that text if the node shows one of them. */
  techniques?: string[];
}

/** A lesson of `quipu learn`. */
export interface Lesson {
  part: string;
  name: string;
  title: string;
  summary: string;
  /** The text and the figure of a topic without a task. */
  text?: Teaching;
  figure?: Figure;
}

/** A mistake in the source, or an error that nobody caught. */
export interface Problem {
  line: number | null;
  message: string;
  node: string | null;
  /** The number of times that it happened. */
  count?: number;
}

/** Requests of one kind that a node has not served. */
export interface Refused {
  node: string;
  kind: string;
  asked: number;
  served: number;
}

/** A run that is correct, but converges after the deadline. Both times are seconds after the load. */
export interface Lateness {
  needed: number;
  deadline: number;
}

/** The result of a task's scripted scenes. */
export interface Assessment {
  /** The reasons why the node does not solve the task. Code is in backticks. */
  unmet: string[];
  techniques: string[];
  /** The measurements of the task's trials. */
  table: { columns: string[]; rows: string[][] } | null;
  /** The number of scenes. */
  scenes: number;
}

/** One run with its explanation. */
export interface Report {
  valid: boolean;
  late: Lateness | null;
  summary: string[];
  results: any;
  page: string;
  console: { node: string; at: number; text: string }[];
  problem: Problem | null;
  uncaught?: Problem[];
  refused?: Refused[];
  /** The share of requests that each node must serve. */
  required?: number;
  /** The types of all replies of the nodes. */
  replies?: string[];
}

/** A message in a story. `value` is what its receiver shows afterwards, if that is known. */
export interface Arrow {
  from: string;
  to: string;
  label: string;
  reply: string | null;
  sent: number;
  ended: number;
  lost: boolean;
  value: string | null;
}

/** A sentence of a story. `guilty` marks the step at which the run goes wrong. */
export interface Line {
  at: number;
  text: string;
  guilty: boolean;
  messages: Arrow[];
  outcome: boolean;
  /** The value that each node shows afterwards, if that is known. */
  values?: Record<string, string>;
  /** Set on a step at seq-kv. Afterwards the store has `newest` changes, and `node` is at `state`, which answered it. */
  store?: { node: string; state: number; newest: number };
}

/** A short failing run. */
export interface Story {
  /** The seed of the run that was shrunk. Null for a counterexample of the search. */
  seed?: number | null;
  story: Line[];
  inputs: Input[];
  /** The seed of each node's random numbers. Empty for a built-in node. */
  seeds: number[];
  /** The changes of seq-kv in order, as display text. State 0 is the empty store, and state `i` the store after `i` changes. */
  changes?: { by: string; key: string; value: string }[];
  page: string;
}

export interface Progress {
  done: number;
  failed: number;
  /** The failed runs without a wrong result: the nodes did not answer enough requests in time. */
  unanswered: number;
  /** The 95 % interval of the failure rate. */
  low: number;
  high: number;
}

/** Many runs. */
export interface Explored extends Progress {
  /** Equals `failed` if the node is only too slow. */
  late: number;
  firstFailure: number | null;
  shortest: Story | null;
  problem: Problem | null;
  /** The first failing run. */
  first?: Report | null;
}

/** The result of the search of short executions. */
export interface Searched {
  /** The executions that were searched, in clauses without a full stop. */
  coverage: string[];
  /** The shortest wrong execution. */
  failure: Story | null;
  /** The same, if it is to be shown only once the test runs and the scenes have passed. */
  deferred: Story | null;
  problem: Problem | null;
}

/** A part of the grading. */
export type Stage = "search" | "runs" | "scenes" | "shrinking";

/** The verdict on a program in a task, with its evidence. */
export interface Grade {
  /** `unmet`: the runs pass, but a scene fails. `slow`: only the deadline is missed. `broken`: the code has an error. */
  verdict: "solved" | "unmet" | "slow" | "wrong" | "broken";
  /** The number of test runs, including one that has failed. */
  runs: number;
  /** The seed of the test run that fails or is too slow, and its report. */
  seed?: number;
  report?: Report;
  failure?: Story | null;
  problem?: Problem;
  /** Missing if the grading has ended before the scenes. */
  assessment?: Assessment;
  coverage?: string[];
}

export interface Engine {
  test(program: Program, options: Record<string, any>): Promise<Report>;
  explore(program: Program, options: Record<string, any>, seeds: number, onProgress?: (progress: Progress) => void, shrinks?: boolean): Promise<Explored>;
  shrink(program: Program, options: Record<string, any>): Promise<Story | null>;
  search(program: Program, task: Task): Promise<Searched>;
  check(program: Program, task: Task, plan?: { firstSeed?: number; onStage?: (stage: Stage) => void }): Promise<Grade>;
  cluster(program: Program, setup: Record<string, any>): Promise<any>;
  byHand(program: Program, scene: HandScene, moves: Move[]): Promise<HandTrace>;
  reenact(program: Program, failure: Story): Promise<Memory | null>;
  lesson(name: string, seeds: number): Promise<{ html: string; confirmed: boolean }>;
  examine(program: Program, task: Task): Promise<Assessment>;
  download(program: { language: string; source: string }): string;
  stop(): void;
}

/** The content of a link. */
export interface Shared {
  language?: Language;
  source?: string;
  /** The seed of the run to repeat. */
  seed?: number;
  /** True if the author has seen a check, which tries that seed first. */
  check?: boolean;
  /** The settings of the sandbox. */
  task?: string;
  version?: "start" | "solution" | "own";
  nodeCount?: number;
  latency?: number;
  until?: number;
  time?: number;
  actions?: any[];
  /** The moves of a reader who is the network. */
  moves?: Move[];
}
