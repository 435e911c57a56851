(** * The chain: the swaps that succeed form one chain, along which tallies only grow

    For every history [h] that obeys the rules of [Chain.v], and every lawful order of its run, so for every
    store that is sequentially consistent by definition, whatever the network loses, delays or delivers twice:

    - [no_fork]: the swaps that succeed form one chain from the absent key on, each starting from the link that
      the one before it has put there; no two start from the same link, and no call succeeds twice.
    - [passed_stays]: what a link has passed is passed in all later links.
    - [in_before_answered]: a link that is known at some moment has passed no request that was made later.

    How: each swap makes a tally newer and none older, so no link ever returns. The store promises nothing about
    real time between nodes. What relates the chain to it is that nobody can know a link before somebody has made
    it, and nobody can make it before the requests in it.

    Rust: the argument in words stands in [crates/quipu-node/src/nodes/counters/chain/mod.rs]. *)

From Coq Require Import List String Arith Lia Bool.
From Quipu Require Import SeqStore Chain.
Import ListNotations.

Local Opaque KEY.
Local Arguments String.eqb : simpl never.
Local Arguments stored_eq : simpl never.
Local Arguments Chain.to : simpl never.
Local Arguments last_of : simpl never.

(** ** Chains *)

(** [c], performed on [s], is a swap of the key that succeeds. *)
Definition lands (s : state stored) (c : call stored) : bool :=
  match asked c, outcome stored_eq s c with
  | Swap k _ _ _, Done => String.eqb k KEY
  | _, _ => false
  end.

(** The swaps of the key that succeed, in the order's order. *)
Fixpoint landed_from (s : state stored) (order : list (execution stored)) : list (call stored) :=
  match order with
  | [] => []
  | e :: rest =>
      let more := landed_from (after stored_eq s (call_of e)) rest in
      if lands s (call_of e) then call_of e :: more else more
  end.

Definition landed (order : list (execution stored)) : list (call stored) := landed_from empty order.

(** What the key holds in the end. *)
Definition final (order : list (execution stored)) : option stored := state_after stored_eq empty order KEY.

Section Order.

  Variable h : history.
  Variable order : list (execution stored).
  Hypothesis OB : obeys h.
  Hypothesis L : lawful stored_eq (run h) order.

  Notation from := (from h).
  Notation to := (to h).
  Notation tries := (tries h).

  (** Each call starts from the link that the one before it made, the first from [l]. *)
  Fixpoint linked (l : option link) (calls : list (call stored)) : Prop :=
    match calls with
    | [] => True
    | c :: rest => from c = l /\ linked (Some (to c)) rest
    end.

  Definition held (l : option link) : option stored := option_map Stored l.

  Definition end_of (l : option link) (calls : list (call stored)) : option link :=
    fold_left (fun _ c => Some (to c)) calls l.

  Lemma end_of_app : forall l xs ys, end_of l (xs ++ ys) = end_of (end_of l xs) ys.
  Proof. intros. apply fold_left_app. Qed.

  (** *** What one execution does to the key *)

  Lemma perform_elsewhere : forall (s : state stored) o,
    key_of o <> KEY -> fst (perform stored_eq s o) KEY = s KEY.
  Proof.
    intros s o N. apply not_eq_sym, String.eqb_neq in N.
    destruct o as [k|k v|k v w create]; simpl in *; auto; unfold put.
    - now rewrite N.
    - destruct (s k) as [x|]; [destruct (stored_eq x v)|destruct create]; simpl; auto; now rewrite N.
  Qed.

  Lemma attempt_step : forall s l c, asked c = swap_of (attempt_of h c) -> s KEY = held l ->
    (lands s c = true /\ from c = l /\ outcome stored_eq s c = Done
       /\ after stored_eq s c KEY = held (Some (to c)))
    \/ (lands s c = false /\ from c <> l /\ outcome stored_eq s c <> Done /\ after stored_eq s c = s).
  Proof.
    intros s l c A S. unfold lands, outcome, after, Chain.from, Chain.to. rewrite A.
    unfold swap_of. destruct (base (attempt_of h c)) as [b|] eqn:B; simpl; rewrite S.
    - destruct l as [l|]; simpl.
      + destruct (stored_eq (Stored l) (Stored b)) as [E|E]; simpl.
        * injection E as ->. left. unfold put. rewrite String.eqb_refl. auto.
        * right. repeat split; try congruence.
      + right. repeat split; congruence.
    - destruct l as [l|]; simpl.
      + destruct (stored_eq (Stored l) Null); [discriminate|]. right. repeat split; congruence.
      + left. unfold put. rewrite String.eqb_refl. auto.
  Qed.

  Lemma other_step : forall s c, In c (run h) -> ~ tries c ->
    lands s c = false /\ after stored_eq s c KEY = s KEY.
  Proof.
    intros s c I N. destruct (string_dec (key_of (asked c)) KEY) as [K|K].
    - destruct (touched _ OB c I K) as [R|T]; [|contradiction].
      unfold lands, after. rewrite R. auto.
    - unfold after. rewrite perform_elsewhere by assumption. split; [|reflexivity].
      unfold lands, outcome. destruct (asked c) as [| |k v w create]; auto.
      destruct (snd _); auto. now apply String.eqb_neq.
  Qed.

  Lemma tries_dec : forall c, In c (run h) -> tries c \/ ~ tries c.
  Proof.
    intros c I. unfold Chain.tries.
    assert (D : forall o p : operation stored, {o = p} + {o <> p}).
    { decide equality; auto using stored_eq, string_dec, bool_dec. }
    destruct (D (asked c) (swap_of (attempt_of h c))); tauto.
  Qed.

  Lemma chain_from : forall es s l, (forall e, In e es -> In (call_of e) (run h)) -> s KEY = held l ->
    linked l (landed_from s es)
    /\ state_after stored_eq s es KEY = held (end_of l (landed_from s es)).
  Proof.
    induction es as [|e es IH]; simpl; intros s l R S; [auto|].
    assert (I : In (call_of e) (run h)) by auto.
    destruct (tries_dec _ I) as [T|T].
    - destruct (attempt_step s l (call_of e) (proj2 T) S) as [(-> & F & _ & A)|(-> & _ & _ & ->)].
      + simpl. destruct (IH _ _ (fun e H => R e (or_intror H)) A). auto.
      + apply IH; auto.
    - destruct (other_step s (call_of e) I T) as [-> A]. apply IH; [auto|congruence].
  Qed.

  Lemma landed_app : forall xs ys s,
    landed_from s (xs ++ ys) = landed_from s xs ++ landed_from (state_after stored_eq s xs) ys.
  Proof.
    induction xs as [|e xs IH]; simpl; intros ys s; [reflexivity|].
    rewrite IH. destruct (lands s (call_of e)); reflexivity.
  Qed.

  Lemma of_run : forall xs ys, order = xs ++ ys -> forall e, In e xs -> In (call_of e) (run h).
  Proof. intros xs ys E e I. apply (of_the_run L). rewrite E. apply in_or_app. auto. Qed.

  Lemma state_at : forall xs ys, order = xs ++ ys ->
    state_after stored_eq empty xs KEY = held (end_of None (landed xs)).
  Proof. intros xs ys E. apply chain_from; [apply (of_run _ _ E)|reflexivity]. Qed.

  Lemma landed_tries : forall es s c, (forall e, In e es -> In (call_of e) (run h)) ->
    In c (landed_from s es) -> tries c.
  Proof.
    induction es as [|e es IH]; simpl; intros s c R I; [tauto|].
    destruct (lands s (call_of e)) eqn:LA; [destruct I as [<-|I]|]; eauto.
    destruct (tries_dec (call_of e)) as [T|T]; auto.
    destruct (other_step s _ (R e (or_introl eq_refl)) T). congruence.
  Qed.

  Lemma in_landed_tries : forall c, In c (landed order) -> tries c.
  Proof. intros c. apply landed_tries. apply (of_the_run L). Qed.

  Lemma chain_linked : linked None (landed order).
  Proof. apply chain_from; [apply (of_the_run L)|reflexivity]. Qed.

  (** *** Along the chain, tallies grow *)

  Lemma covers_refl : forall t, covers t t = true.
  Proof. intros t. unfold covers. rewrite Nat.eqb_refl, Nat.leb_refl. apply orb_true_r. Qed.

  Lemma covers_trans : forall t u v, covers t u = true -> covers u v = true -> covers t v = true.
  Proof.
    intros t u v. unfold covers. rewrite !orb_true_iff, !andb_true_iff, !Nat.ltb_lt, !Nat.eqb_eq, !Nat.leb_le. lia.
  Qed.

  (** In link [l] every tally is as new as in [k], or newer. *)
  Definition reaches (l k : option link) : Prop := forall n, covers (last_of n l) (last_of n k) = true.

  Lemma reaches_trans : forall l k j, reaches l k -> reaches k j -> reaches l j.
  Proof. intros l k j A B n. eapply covers_trans; eauto. Qed.

  Lemma reaches_step : forall c, tries c -> reaches (Some (to c)) (from c).
  Proof. intros c T n. apply (proj1 (grows _ OB c T)). Qed.

  Lemma never_back : forall c, tries c -> ~ reaches (from c) (Some (to c)).
  Proof. intros c T R. destruct (grows _ OB c T) as [_ [n N]]. rewrite (R n) in N. discriminate. Qed.

  Lemma linked_reaches : forall cs l c, linked l cs -> (forall c, In c cs -> tries c) -> In c cs ->
    reaches (from c) l.
  Proof.
    induction cs as [|x cs IH]; simpl; intros l c K T I; [tauto|].
    destruct K as [F K], I as [<-|I]; [rewrite F; intros n; apply covers_refl|].
    eapply reaches_trans; [apply (IH _ _ K); auto|]. rewrite <- F. apply reaches_step. auto.
  Qed.

  (** [c] stands before [d] in the chain. *)
  Definition before (c d : call stored) : Prop := exists xs ys zs, landed order = xs ++ c :: ys ++ d :: zs.

  Lemma linked_rest : forall us l vs, linked l (us ++ vs) -> linked (end_of l us) vs.
  Proof. induction us as [|u us IH]; simpl; [auto|]. intros l vs [_ H]. exact (IH _ _ H). Qed.

  Lemma before_reaches : forall c d, before c d -> reaches (from d) (Some (to c)).
  Proof.
    intros c d (xs & ys & zs & E). pose proof chain_linked as K. rewrite E in K.
    apply linked_rest in K. destruct K as [_ K]. apply (linked_reaches _ _ _ K).
    - intros b B. apply in_landed_tries. rewrite E. apply in_or_app. right. now right.
    - apply in_or_app. right. now left.
  Qed.

  Lemma before_in : forall c d, before c d -> In c (landed order) /\ In d (landed order).
  Proof.
    intros c d (xs & ys & zs & ->). split; apply in_or_app; right; [now left|].
    right. apply in_or_app. right. now left.
  Qed.

  Lemma before_once : forall c, ~ before c c.
  Proof.
    intros c B. apply (never_back c); [apply in_landed_tries, (before_in _ _ B)|]. now apply before_reaches.
  Qed.

  Lemma in_order : forall c d, In c (landed order) -> In d (landed order) -> c = d \/ before c d \/ before d c.
  Proof.
    intros c d C D. destruct (in_split _ _ C) as (xs & ys & E). pose proof D as D'. rewrite E in D'.
    apply in_app_or in D' as [I|[I|I]]; auto; destruct (in_split _ _ I) as (us & vs & ->); right.
    - right. exists us, vs, ys. rewrite E, <- app_assoc. reflexivity.
    - left. exists xs, us, vs. exact E.
  Qed.

  Lemma chain_nodup : NoDup (landed order).
  Proof.
    assert (H : forall cs : list (call stored), (forall xs c ys zs, cs <> xs ++ c :: ys ++ c :: zs) -> NoDup cs).
    { induction cs as [|c cs IH]; intros N; constructor.
      - intros I. destruct (in_split _ _ I) as (ys & zs & ->). exact (N [] c ys zs eq_refl).
      - apply IH. intros xs d ys zs ->. exact (N (c :: xs) d ys zs eq_refl). }
    apply H. intros xs c ys zs E. apply (before_once c). exists xs, ys, zs. exact E.
  Qed.

  (** Links do not return. *)
  Lemma same_to : forall c d, In c (landed order) -> In d (landed order) -> to c = to d -> c = d.
  Proof.
    assert (H : forall c d, before c d -> to c <> to d).
    { intros c d B E. apply (never_back d); [apply in_landed_tries, (before_in _ _ B)|].
      rewrite <- E. now apply before_reaches. }
    intros c d C D E. destruct (in_order c d C D) as [|[B|B]]; auto; destruct (H _ _ B); auto.
  Qed.

  (** The successful swaps form a single chain that begins at the absent key: each starts from the link that the
      one before it made, no call is in it twice, and no two start from the same link. *)
  Theorem no_fork :
    linked None (landed order)
    /\ NoDup (landed order)
    /\ (forall c d, In c (landed order) -> In d (landed order) -> from c = from d -> c = d).
  Proof.
    split; [apply chain_linked|]. split; [apply chain_nodup|].
    assert (H : forall c d, before c d -> from c <> from d).
    { intros c d B E. apply (never_back c); [apply in_landed_tries, (before_in _ _ B)|].
      rewrite E. now apply before_reaches. }
    intros c d C D E. destruct (in_order c d C D) as [|[B|B]]; auto; destruct (H _ _ B); auto.
  Qed.

  Lemma reaches_passed : forall l k o, reaches l k -> passed k o = true -> passed l o = true.
  Proof. intros l k o R. unfold passed. destruct (place o); [|auto]. intros P. eapply covers_trans; eauto. Qed.

  (** What a link has passed is passed in all later links. *)
  Theorem passed_stays : forall c d o, before c d -> passed (Some (to c)) o = true ->
    passed (from d) o = true /\ passed (Some (to d)) o = true.
  Proof.
    intros c d o B P. assert (F : passed (from d) o = true) by eauto using reaches_passed, before_reaches.
    split; [exact F|]. eapply reaches_passed; [|exact F]. apply reaches_step, in_landed_tries, (before_in _ _ B).
  Qed.

  (** *** Answers and the chain *)

  Lemma lands_in : forall past e rest s, lands (state_after stored_eq s past) (call_of e) = true ->
    In (call_of e) (landed_from s (past ++ e :: rest)).
  Proof.
    intros past e rest s LA. rewrite landed_app. apply in_or_app. right. simpl. rewrite LA. now left.
  Qed.

  Lemma success_lands : forall c t, succeeded h c t -> In c (landed order).
  Proof.
    intros c t (T & A). destruct (lawful_answered _ _ _ _ _ _ _ L (proj1 T) A) as (past & rest & E & OUT).
    unfold landed. rewrite E. apply (lands_in past (Heard c)). simpl.
    destruct (attempt_step _ _ c (proj2 T) (state_at _ _ E)) as [(LA & _)|(_ & _ & N & _)]; congruence.
  Qed.

  Lemma end_of_in : forall cs l k, end_of l cs = Some k -> l = Some k \/ exists c, In c cs /\ to c = k.
  Proof.
    induction cs as [|c cs IH]; simpl; intros l k E; [auto|].
    destruct (IH _ _ E) as [F|(d & I & F)]; right; [|eauto]. exists c. split; congruence || auto.
  Qed.

  Lemma sight_is_end : forall past c rest t l, order = past ++ Heard c :: rest -> saw h c t l ->
    end_of None (landed past) = Some l.
  Proof.
    intros past c rest t l E (I & A & AN).
    destruct (lawful_heard _ _ _ _ _ _ _ L E) as [t' AN'].
    unfold outcome in AN'. rewrite A in AN'. simpl in AN'. rewrite (state_at _ _ E) in AN'.
    destruct (end_of None (landed past)); simpl in AN'; congruence.
  Qed.

  Lemma landed_past : forall past rest c, order = past ++ rest -> In c (landed past) -> In c (landed order).
  Proof. intros past rest c E I. unfold landed. rewrite E, landed_app. apply in_or_app. auto. Qed.

  (** What is known has stood in the chain. *)
  Lemma known_in_chain : forall now l, known h now l -> exists c, In c (landed order) /\ to c = l.
  Proof.
    intros now l (d & t & _ & [S|[S E]]); [|exists d; eauto using success_lands].
    pose proof S as (I & _ & AN).
    destruct (lawful_answered _ _ _ _ _ _ _ L I AN) as (past & rest & E & _).
    destruct (end_of_in _ _ _ (sight_is_end _ _ _ _ _ E S)) as [|(c & C & T)]; [discriminate|].
    exists c. eauto using landed_past.
  Qed.

  (** Somebody has made it before. *)
  Lemma known_was_sent : forall now l, known h now l -> exists m, tries m /\ to m = l /\ sent m < now.
  Proof.
    intros now l (d & t & LT & [(I & A & AN)|[(T & AN) E]]).
    - destruct (no_prophecy (sane _ OB) _ _ _ _ I A AN) as (m & IM & OF & S).
      assert (K : key_of (asked m) = KEY) by (destruct (asked m); simpl in *; tauto).
      destruct (touched _ OB m IM K) as [R|T]; [rewrite R in OF; destruct OF|].
      exists m. split; [exact T|]. split; [|lia]. rewrite (proj2 T) in OF. unfold swap_of in OF.
      enough (Stored (to m) = Stored l) by congruence. destruct (base (attempt_of h m)); apply OF.
    - exists d. pose proof (answer_after_question (sane _ OB) _ _ _ (proj1 T) AN). repeat split; try apply T; auto. lia.
  Qed.

  (** A link that is known at some moment has passed no request that was made later. *)
  Theorem in_before_answered : forall now l o, In o (requests h) -> known h now l -> passed (Some l) o = true ->
    called o < now.
  Proof.
    intros now l o IO K P. destruct (known_was_sent _ _ K) as (m & T & <- & LT).
    pose proof (called_first _ OB m o T IO P). lia.
  Qed.

End Order.
