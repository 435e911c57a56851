(** * The chain: what its nodes do

    The counter [chain] keeps everything under one key of a sequentially consistent store. The key holds a _link_
    [{sum, last}]: the sum of the counter, and for each node its last _tally_. A node numbers its clients'
    requests, reads included; a tally says how many of them there were in this life of the node. Every add and
    every read is answered from a link that has its number in it.

    This file says what nodes do, as rules that a run obeys ([obeys]). [ChainOrder.v] and [ChainClients.v] prove
    from these rules, for every lawful order of every such run, that clients see one linearizable counter.
    [ChainExample.v] shows a run that obeys all rules, and what becomes of two that are broken.

    - An _attempt_ is a swap from some link to [next], in which some tallies are newer. Anybody may send an attempt
      with anybody's tallies, at any time, from any link, as often as he likes, without knowing what became of
      earlier ones. Each may get lost, come late, or come twice.
    - Tallies only go forward ([grows]): within a life to more requests, or to a later life. At least one does. The
      program knows later lives by this: a tally of another life is replaced only by one that names it, and a
      node names a life only after it has seen it in the chain.
    - The sum grows by what the requests add that are new in the link ([adds_are_sums]).
    - A tally is made after the requests in it ([called_first]).
    - A request is answered with success when a link is known that has it; a read with the sum of that link
      ([success]). Which node has learnt the link, and how, makes no difference.
    - A client is told [Never] only if its request was taken out of the tally before it left the node ([never]).

    Rust: [crates/quipu-node/src/nodes/counters/chain]: [link.rs] ([Link::after] is [next], [Proposal::can_replace] is [grows]),
    [clients.rs] ([push] numbers the requests, [confirm] and [give_up] answer them).

    Left out: sums are unbounded integers here. Values that no node wrote are not considered, nor the write to an
    own key by which a node may catch up (other keys are free to be used in any way). Progress is no question
    here. *)

From Coq Require Import List String Arith ZArith Lia Bool.
From Quipu Require Import SeqStore.
Import ListNotations.

(** ** Tallies and links *)

Definition KEY : key := "chain"%string.

(** A life of a node, counted from 1, and how many of its requests. *)
Definition tally := (nat * nat)%type.

(** Tally [t] is as new as [u], or newer. *)
Definition covers (t u : tally) : bool :=
  (fst u <? fst t) || ((fst u =? fst t) && (snd u <=? snd t)).

Record link := Link {
  sum : Z;
  last : list (nat * tally) (** by node; the first entry of a node counts *)
}.

(** What the store may hold under the key; [Null] stands for what a creating swap is sent with. *)
Inductive stored := Null | Stored (l : link).

Definition stored_eq : forall v w : stored, {v = w} + {v <> w}.
Proof. repeat decide equality. Defined.

Fixpoint find (node : nat) (entries : list (nat * tally)) : tally :=
  match entries with
  | [] => (0, 0)
  | (n, t) :: rest => if n =? node then t else find node rest
  end.

(** The tally of [node]; no link is like a link of nothing. *)
Definition last_of (node : nat) (l : option link) : tally :=
  match l with Some l => find node (last l) | None => (0, 0) end.

Definition sum_of (l : option link) : Z :=
  match l with Some l => sum l | None => 0%Z end.

(** ** Requests *)

Inductive kind := Add (amount : Z) | Get.

(** What a client is told. The number that comes with an add's success means nothing. *)
Inductive told := Success (v : Z) | Never.

Record request := Request {
  name : nat;                     (** tells requests apart that are alike *)
  node : nat;
  place : option tally;           (** life and number; [None]: taken out before it left the node *)
  what : kind;
  called : time;
  returned : option (time * told) (** [None]: nothing, or that nobody knows *)
}.

Definition amount (o : request) : Z := match what o with Add d => d | Get => 0 end.

Definition added (os : list request) : Z := fold_right (fun o z => (amount o + z)%Z) 0%Z os.

(** The request is in the link: the tally there is of its life, and counts it. *)
Definition has (l : option link) (o : request) : bool :=
  match place o with
  | Some p => let t := last_of (node o) l in (fst p =? fst t) && (snd p <=? snd t)
  | None => false
  end.

(** The request is in the link or in one before it, or it is too late for it: a later life stands there. *)
Definition passed (l : option link) (o : request) : bool :=
  match place o with Some p => covers (last_of (node o) l) p | None => false end.

(** ** Attempts *)

Record attempt := Attempt {
  base : option link; (** [None]: there was no such key *)
  newer : list (nat * tally);
  adds : Z
}.

Definition next (a : attempt) : link :=
  {| sum := sum_of (base a) + adds a;
     last := newer a ++ match base a with Some l => last l | None => [] end |}.

Definition swap_of (a : attempt) : operation stored :=
  match base a with
  | Some l => Swap KEY (Stored l) (Stored (next a)) false
  | None => Swap KEY Null (Stored (next a)) true
  end.

(** ** Histories *)

Record history := History {
  run : list (call stored);            (** all that was asked of the store *)
  requests : list request;             (** all that clients asked of the nodes *)
  attempt_of : call stored -> attempt  (** what a swap was sent for *)
}.

Section Rules.

  Variable h : history.

  (** The call is an attempt. *)
  Definition tries (c : call stored) : Prop := In c (run h) /\ asked c = swap_of (attempt_of h c).

  Definition from (c : call stored) : option link := base (attempt_of h c).
  Definition to (c : call stored) : link := next (attempt_of h c).

  (** The attempt puts the request into the chain: it is in the new link, and was not passed in the old one. *)
  Definition counts (c : call stored) (o : request) : bool := has (Some (to c)) o && negb (passed (from c) o).

  (** A read of the key, answered at [t] with the link [l]. *)
  Definition saw (c : call stored) (t : time) (l : link) : Prop :=
    In c (run h) /\ asked c = Read KEY /\ answered c = Some (t, Held (Stored l)).

  (** An attempt, answered at [t] with success. *)
  Definition succeeded (c : call stored) (t : time) : Prop := tries c /\ answered c = Some (t, Done).

  (** Before [now], somebody has seen the link [l], or has put it there. *)
  Definition known (now : time) (l : link) : Prop :=
    exists c t, t < now /\ (saw c t l \/ (succeeded c t /\ to c = l)).

  Record obeys : Prop := {
    (** Answers come after questions, and what is read was sent before. *)
    sane : plausible (run h);

    (** The key is only read, or swapped as here. *)
    touched : forall c, In c (run h) -> key_of (asked c) = KEY -> asked c = Read KEY \/ tries c;

    (** No tally goes back, and one goes forward. *)
    grows : forall c, tries c ->
      (forall n, covers (last_of n (Some (to c))) (last_of n (from c)) = true)
      /\ exists n, covers (last_of n (from c)) (last_of n (Some (to c))) = false;

    (** The sum grows by what is new in the link. *)
    adds_are_sums : forall c, tries c -> adds (attempt_of h c) = added (filter (counts c) (requests h));

    (** Requests are made before the tallies that count them, and before all later lives of their node. *)
    called_first : forall c o, tries c -> In o (requests h) -> passed (Some (to c)) o = true -> called o < sent c;

    (** A success is told from a link that has the request in it. *)
    success : forall o t v, In o (requests h) -> returned o = Some (t, Success v) ->
      exists l, known t l /\ has (Some l) o = true /\ (what o = Get -> v = sum l);

    (** What is denied has no place in any tally. *)
    never : forall o t, In o (requests h) -> returned o = Some (t, Never) -> place o = None;

    (** Lives are counted from 1: an absent key has no request in it. *)
    numbered : forall o, In o (requests h) -> passed None o = false;

    distinct : NoDup (requests h)
  }.

End Rules.
