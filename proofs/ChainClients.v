(** * The chain, as its clients see it: linearizable by the book

    For every history [h] that obeys the rules of [Chain.v], and every lawful order of its run:

    - [counted_once], [acknowledged_is_counted]: a request gets into the chain at most once, whoever puts it
      there, however many attempts are sent, lost, late, or delivered twice; and exactly once if it was answered.
    - [sum_of_the_chain]: the sum that the key holds in the end is the sum of all requests in the chain.
    - [clients_see_one_counter]: the counter that clients see is linearizable.

    The definition of linearizability is the usual one ([linearizes]): there is one sequence of requests, with all
    that were answered with success, perhaps some whose outcome is unknown, and none of which a client was told
    that it never happens; in it every answer is right, and no two requests are turned round one of which was
    answered before the other was made.

    How: each swap of the chain is followed in the sequence by the adds that it counts, then by the reads that
    were answered from its link.

    Not proved: that requests are ever answered. On a sequentially consistent store nobody can promise that.

    Rust: [crates/quipu-node/src/nodes/counters/chain/clients.rs]. *)

From Coq Require Import List String Arith ZArith Lia Bool.
From Quipu Require Import SeqStore Chain ChainOrder.
Import ListNotations.

Local Arguments last_of : simpl never.

(** The counter, request after request. *)
Fixpoint sequential (z : Z) (os : list request) : Prop :=
  match os with
  | [] => True
  | o :: rest =>
      (forall t v, what o = Get -> returned o = Some (t, Success v) -> v = z) /\ sequential (z + amount o) rest
  end.

(** The definition of linearizability, for a counter. *)
Record linearizes (os sequence : list request) : Prop := {
  only_requests : incl sequence os;
  each_once : NoDup sequence;
  all_answered : forall o t v, In o os -> returned o = Some (t, Success v) -> In o sequence;
  never_is_never : forall o t, In o sequence -> returned o <> Some (t, Never);
  right_answers : sequential 0 sequence;
  in_real_time : forall xs o ys p zs, sequence = xs ++ o :: ys ++ p :: zs ->
    ~ exists t v, returned p = Some (t, Success v) /\ t < called o
}.

Section Clients.

  Variable h : history.
  Variable order : list (execution stored).
  Hypothesis OB : obeys h.
  Hypothesis L : lawful stored_eq (run h) order.

  Notation from := (from h).
  Notation to := (to h).
  Notation before := (before order).
  Notation in_landed_tries := (ChainOrder.in_landed_tries h order OB L).
  Notation in_order := (ChainOrder.in_order order).
  Notation before_once := (ChainOrder.before_once h order OB L).
  Notation passed_stays := (ChainOrder.passed_stays h order OB L).

  (** *** Once *)

  Lemma has_passed : forall l o, has l o = true -> passed l o = true.
  Proof.
    intros l o. unfold has, passed, covers. destruct (place o); [|auto]. intros ->. apply orb_true_r.
  Qed.

  Lemma counts_iff : forall c o, counts h c o = true <-> has (Some (to c)) o = true /\ passed (from c) o = false.
  Proof. intros c o. unfold counts. rewrite andb_true_iff, negb_true_iff. tauto. Qed.

  (** At most one swap of the chain counts a request. *)
  Theorem counted_once : forall c d o, In c (landed order) -> In d (landed order) ->
    counts h c o = true -> counts h d o = true -> c = d.
  Proof.
    assert (H : forall c d o, before c d -> counts h c o = true -> counts h d o = true -> False).
    { intros c d o B CO DO. apply counts_iff in CO as [CO _]. apply counts_iff in DO as [_ DO].
      destruct (passed_stays c d o B (has_passed _ _ CO)). congruence. }
    intros c d o C D CO DO. destruct (in_order c d C D) as [E|[B|B]]; [exact E| |].
    - destruct (H _ _ _ B CO DO).
    - destruct (H _ _ _ B DO CO).
  Qed.

  (** A link that has a request was made by the swap that counts it, or later. *)
  Lemma counted_at : forall cs l c o, linked h l cs -> In c cs -> passed l o = false ->
    has (Some (to c)) o = true -> (forall d, In d cs -> tries h d) ->
    exists d, In d cs /\ counts h d o = true.
  Proof.
    induction cs as [|x cs IH]; simpl; intros l c o K I P H T; [tauto|]. destruct K as [F K].
    destruct (passed (Some (to x)) o) eqn:PX.
    - exists x. split; [auto|]. apply counts_iff. rewrite F. split; [|exact P].
      destruct I as [<-|I]; [exact H|].
      (* between [x] and [c] the tally of the node stays in the life of the request *)
      pose proof (linked_reaches h OB _ _ c K (fun d D => T d (or_intror D)) I) as R1.
      pose proof (reaches_step h OB c (T c (or_intror I))) as R2.
      specialize (R1 (node o)). specialize (R2 (node o)).
      pose proof (covers_trans _ _ _ R2 R1) as R. revert PX H R. unfold passed, has, covers.
      destruct (place o) as [p|]; [|discriminate].
      rewrite !orb_true_iff, !andb_true_iff, !Nat.ltb_lt, !Nat.eqb_eq, !Nat.leb_le. lia.
    - destruct I as [<-|I]; [apply has_passed in H; congruence|].
      destruct (IH _ c o K I PX H) as (d & D & CD); eauto.
  Qed.

  (** The link from which a request was answered, and the swap that counts the request. *)
  Lemma answered_from : forall o t v, In o (requests h) -> returned o = Some (t, Success v) ->
    exists e, In e (landed order) /\ known h t (to e) /\ has (Some (to e)) o = true /\ (what o = Get -> v = sum (to e)).
  Proof.
    intros o t v IO RT. destruct (success _ OB o t v IO RT) as (l & K & H & V).
    destruct (known_in_chain h order OB L t l K) as (e & E & <-). eauto.
  Qed.

  (** A request that was answered with success is counted by exactly one swap of the chain. *)
  Theorem acknowledged_is_counted : forall o t v, In o (requests h) -> returned o = Some (t, Success v) ->
    exists c, In c (landed order) /\ counts h c o = true
      /\ forall d, In d (landed order) -> counts h d o = true -> d = c.
  Proof.
    intros o t v IO RT. destruct (answered_from o t v IO RT) as (e & E & _ & H & _).
    destruct (counted_at (landed order) None e o) as (c & C & CO); auto using in_landed_tries.
    - apply (chain_linked h order OB L).
    - apply (numbered _ OB o IO).
    - exists c. repeat split; auto. intros d D DO. eapply counted_once; eauto.
  Qed.

  (** *** The sequence *)

  Definition is_add (o : request) : bool := match what o with Add _ => true | Get => false end.

  Definition adds_of (c : call stored) : list request := filter (fun o => counts h c o && is_add o) (requests h).

  (** The gets, with the swaps from whose links they were answered. *)
  Variable points : list (request * call stored).
  Hypothesis points_once : NoDup (map fst points).
  Hypothesis points_right : forall o d, In (o, d) points ->
    In o (requests h) /\ what o = Get /\ In d (landed order) /\ has (Some (to d)) o = true
    /\ exists t v, returned o = Some (t, Success v) /\ v = sum (to d) /\ known h t (to d).
  Hypothesis points_all : forall o t v, In o (requests h) -> what o = Get -> returned o = Some (t, Success v) ->
    exists d, In (o, d) points.

  Definition gets_of (c : call stored) : list request :=
    map fst (filter (fun p => if call_eq _ stored_eq (snd p) c then true else false) points).

  Definition at_call (c : call stored) : list request := adds_of c ++ gets_of c.

  Definition sequence : list request := flat_map at_call (landed order).

  Lemma in_adds : forall c o, In o (adds_of c) <-> In o (requests h) /\ counts h c o = true /\ is_add o = true.
  Proof. intros c o. unfold adds_of. rewrite filter_In, andb_true_iff. tauto. Qed.

  Lemma in_gets : forall c o, In o (gets_of c) <-> In (o, c) points.
  Proof.
    intros c o. unfold gets_of. rewrite in_map_iff. split.
    - intros ([o' d] & <- & I). apply filter_In in I as [I E]. simpl in *.
      destruct (call_eq _ stored_eq d c); [congruence|discriminate].
    - intros I. exists (o, c). split; [reflexivity|]. apply filter_In. simpl.
      destruct (call_eq _ stored_eq c c); [auto|contradiction].
  Qed.

  Lemma gets_are_gets : forall c o, In o (gets_of c) -> what o = Get.
  Proof. intros c o I. apply in_gets, points_right in I. apply I. Qed.

  Lemma points_unique : forall o c d, In (o, c) points -> In (o, d) points -> c = d.
  Proof.
    revert points_once. clear. induction points as [|[o' c'] l IH]; simpl; intros N o c d I J; [tauto|].
    inversion_clear N as [|? ? NI N'].
    destruct I as [E|I], J as [E'|J]; try congruence; eauto.
    - injection E as -> ->. destruct NI. apply (in_map fst) in J. exact J.
    - injection E' as -> ->. destruct NI. apply (in_map fst) in I. exact I.
  Qed.

  (** Whatever stands at a call is in its link. *)
  Lemma at_call_has : forall c o, In o (at_call c) -> In o (requests h) /\ has (Some (to c)) o = true.
  Proof.
    intros c o I. apply in_app_or in I as [I|I].
    - apply in_adds in I as (IO & CO & _). apply counts_iff in CO. tauto.
    - apply in_gets, points_right in I. tauto.
  Qed.

  (** A request stands at one call only. *)
  Lemma stands_once : forall c d o, In c (landed order) -> In d (landed order) ->
    In o (at_call c) -> In o (at_call d) -> c = d.
  Proof.
    intros c d o C D IC ID. apply in_app_or in IC as [IC|IC]; apply in_app_or in ID as [ID|ID].
    - apply in_adds in IC. apply in_adds in ID. eapply counted_once; intuition eauto.
    - apply in_adds in IC as (_ & _ & A). apply gets_are_gets in ID. unfold is_add in A. rewrite ID in A. discriminate.
    - apply in_adds in ID as (_ & _ & A). apply gets_are_gets in IC. unfold is_add in A. rewrite IC in A. discriminate.
    - apply in_gets in IC. apply in_gets in ID. eapply points_unique; eauto.
  Qed.

  (** *** Sums *)

  Lemma added_app : forall xs ys, added (xs ++ ys) = (added xs + added ys)%Z.
  Proof. induction xs; simpl; intros; [reflexivity|rewrite IHxs; lia]. Qed.

  Lemma added_gets : forall xs, (forall o, In o xs -> what o = Get) -> added xs = 0%Z.
  Proof.
    induction xs as [|o xs IH]; simpl; intros H; [reflexivity|].
    rewrite IH by auto. unfold amount. rewrite (H o) by auto. reflexivity.
  Qed.

  Lemma added_adds : forall c, tries h c -> added (adds_of c) = adds (attempt_of h c).
  Proof.
    intros c T. rewrite (adds_are_sums _ OB c T). unfold adds_of. clear.
    induction (requests h) as [|o l IH]; simpl; [reflexivity|].
    destruct (counts h c o); simpl; [|exact IH]. unfold is_add at 1.
    destruct (what o) as [d|] eqn:W; simpl; unfold amount at 1; rewrite ?W; simpl; rewrite IH; unfold amount;
      rewrite ?W; reflexivity || lia.
  Qed.

  Lemma sum_step : forall c l, from c = l -> sum (to c) = (sum_of l + adds (attempt_of h c))%Z.
  Proof. intros c l <-. reflexivity. Qed.

  Lemma sequential_app : forall xs ys z, sequential z (xs ++ ys) <-> sequential z xs /\ sequential (z + added xs) ys.
  Proof.
    induction xs as [|x xs IH]; simpl; intros ys z.
    - now rewrite Z.add_0_r.
    - rewrite IH, Z.add_assoc. tauto.
  Qed.

  Lemma sequential_adds : forall xs z, (forall o, In o xs -> is_add o = true) -> sequential z xs.
  Proof.
    induction xs as [|x xs IH]; simpl; intros z H; [exact I|]. split; [|apply IH; auto].
    intros t v G. specialize (H x (or_introl eq_refl)). unfold is_add in H. rewrite G in H. discriminate.
  Qed.

  Lemma sequential_gets : forall xs z,
    (forall o, In o xs -> what o = Get /\ forall t v, returned o = Some (t, Success v) -> v = z) -> sequential z xs.
  Proof.
    induction xs as [|x xs IH]; simpl; intros z H; [exact I|]. split.
    - intros t v _ E. apply (H x (or_introl eq_refl)) in E. exact E.
    - destruct (H x (or_introl eq_refl)) as [G _]. unfold amount. rewrite G, Z.add_0_r. apply IH. auto.
  Qed.

  Lemma sequential_from : forall cs l, (forall c, In c cs -> In c (landed order)) -> linked h l cs ->
    sequential (sum_of l) (flat_map at_call cs).
  Proof.
    induction cs as [|c cs IH]; simpl; intros l S K; [exact I|]. destruct K as [F K].
    assert (T : tries h c) by auto using in_landed_tries.
    pose proof (sum_step c l F) as X.
    apply sequential_app. unfold at_call at 2. rewrite added_app, added_adds, added_gets, Z.add_0_r, <- X
      by (exact T || apply gets_are_gets).
    split; [|exact (IH (Some (to c)) (fun d D => S d (or_intror D)) K)].
    apply sequential_app. split.
    - apply sequential_adds. intros o I. apply in_adds in I. apply I.
    - rewrite added_adds, <- X by exact T. apply sequential_gets. intros o I.
      split; [eapply gets_are_gets; eauto|]. intros t v E.
      apply in_gets, points_right in I as (_ & _ & _ & _ & t' & v' & RT & V & _). congruence.
  Qed.

  (** *** Order *)

  Lemma nodup_app : forall xs ys : list request, NoDup xs -> NoDup ys -> (forall o, In o xs -> ~ In o ys) ->
    NoDup (xs ++ ys).
  Proof.
    induction xs as [|x xs IH]; simpl; intros ys NX NY D; [exact NY|]. inversion_clear NX. constructor.
    - rewrite in_app_iff. intros [J|J]; [contradiction|]. apply (D x); auto.
    - apply IH; auto.
  Qed.

  Lemma nodup_at : forall c, NoDup (at_call c).
  Proof.
    intros c. apply nodup_app; [apply NoDup_filter, (distinct _ OB)| |].
    - unfold gets_of. revert points_once. clear. induction points as [|[o d] l IH]; simpl; intros N; [constructor|].
      inversion_clear N as [|? ? NI N']. destruct (call_eq _ stored_eq d c); simpl; auto. constructor; auto.
      intros I. apply NI. apply in_map_iff in I as (p & E & I). apply filter_In in I. apply in_map_iff.
      exists p. tauto.
    - intros o A G. apply in_adds in A as (_ & _ & A). apply gets_are_gets in G. unfold is_add in A.
      rewrite G in A. discriminate.
  Qed.

  Lemma nodup_flat : forall cs : list (call stored), NoDup cs -> (forall c, In c cs -> In c (landed order)) ->
    NoDup (flat_map at_call cs).
  Proof.
    induction cs as [|c cs IH]; simpl; intros N S; [constructor|]. inversion_clear N as [|? ? NI N'].
    apply nodup_app; [apply nodup_at|auto|]. intros o O1 O2. apply in_flat_map in O2 as (d & ID & O2).
    assert (c = d) by (eapply stands_once; eauto). congruence.
  Qed.

  (** Of two requests in the sequence, the first stands at the same call, or at one before. *)
  Lemma in_sequence : forall cs xs o ys p zs, flat_map at_call cs = xs ++ o :: ys ++ p :: zs ->
    exists c d, In o (at_call c) /\ In p (at_call d)
      /\ ((c = d /\ In c cs) \/ exists us vs ws, cs = us ++ c :: vs ++ d :: ws).
  Proof.
    induction cs as [|c cs IH]; simpl; intros xs o ys p zs E; [destruct xs; discriminate|].
    assert (X : (exists us, xs = at_call c ++ us) \/ In o (at_call c)).
    { revert xs E. generalize (at_call c) as l. induction l as [|x l IHl]; simpl; intros xs E; [eauto|].
      destruct xs as [|y xs]; simpl in E; injection E as -> E; [auto|].
      destruct (IHl xs E) as [[us ->]|J]; [|auto]. left. exists us. reflexivity. }
    destruct X as [[us ->]|J].
    - rewrite <- app_assoc in E. apply app_inv_head in E.
      destruct (IH us o ys p zs E) as (a & b & A & B & [[-> I]|(vs & ws & xs & ->)]); exists a, b || exists b, b;
        (split; [auto|]); (split; [auto|]); [left; auto|right]. exists (c :: vs), ws, xs. reflexivity.
    - assert (P : In p (at_call c ++ flat_map at_call cs)).
      { rewrite E. apply in_or_app. right. right. apply in_or_app. right. now left. }
      apply in_app_or in P as [P|P]; [exists c, c; auto 10|].
      apply in_flat_map in P as (d & D & P). destruct (in_split _ _ D) as (vs & ws & ->).
      exists c, d. split; [exact J|]. split; [exact P|]. right. exists [], vs, ws. reflexivity.
  Qed.

  (** A request that was answered was answered from a link as new as that of the call at which it stands. *)
  Lemma answered_after : forall d p t v, In d (landed order) -> In p (at_call d) ->
    returned p = Some (t, Success v) -> exists e, known h t (to e) /\ (d = e \/ before d e).
  Proof.
    intros d p t v D I RT. apply in_app_or in I as [I|I].
    - apply in_adds in I as (IP & CP & _). destruct (answered_from p t v IP RT) as (e & E & K & H & _).
      exists e. split; [exact K|]. destruct (in_order d e D E) as [B|[B|B]]; auto.
      apply counts_iff in CP as [_ CP]. destruct (passed_stays e d p B (has_passed _ _ H)). congruence.
    - apply in_gets, points_right in I as (_ & _ & _ & _ & t' & v' & RT' & _ & K).
      exists d. split; [|auto]. congruence.
  Qed.

  Lemma linearizes_points : linearizes (requests h) sequence.
  Proof.
    split.
    - intros o I. apply in_flat_map in I as (c & C & I). apply (at_call_has c o I).
    - apply nodup_flat; [apply (chain_nodup h order OB L)|auto].
    - intros o t v IO RT. apply in_flat_map. destruct (what o) eqn:K.
      + destruct (acknowledged_is_counted o t v IO RT) as (c & C & CO & _). exists c. split; [exact C|].
        apply in_or_app. left. apply in_adds. unfold is_add. rewrite K. auto.
      + destruct (points_all o t v IO K RT) as (d & P). exists d.
        split; [apply (points_right _ _ P)|]. apply in_or_app. right. now apply in_gets.
    - intros o t I E. apply in_flat_map in I as (c & C & I). destruct (at_call_has c o I) as [IO H].
      unfold has in H. rewrite (never _ OB o t IO E) in H. discriminate.
    - apply (sequential_from (landed order) None); [auto|apply (chain_linked h order OB L)].
    - intros xs o ys p zs E (t & v & RT & LT).
      destruct (in_sequence _ _ _ _ _ _ E) as (c & d & IO & IP & O).
      assert (B : In d (landed order) /\ (c = d \/ before c d)).
      { destruct O as [[<- C]|B]; [auto|]. split; [|auto]. apply (before_in order c d B). }
      destruct B as [D B]. destruct (answered_after d p t v D IP RT) as (e & K & B').
      destruct (at_call_has c o IO) as [IR H]. apply has_passed in H.
      assert (P : passed (Some (to e)) o = true).
      { assert (Q : passed (Some (to d)) o = true) by (destruct B as [<-|B]; [exact H|apply (passed_stays c d o B H)]).
        destruct B' as [<-|B']; [exact Q|apply (passed_stays d e o B' Q)]. }
      pose proof (in_before_answered h OB t (to e) o IR K P). lia.
  Qed.

  (** *** The key *)

  (** All requests in the chain, each once ([counted_once]). *)
  Definition in_chain : list request := flat_map (fun c => filter (counts h c) (requests h)) (landed order).

  (** In the end, the key's sum is that of all adds in the chain: none lost, none twice. *)
  Theorem sum_of_the_chain :
    match final order with
    | Some (Stored l) => sum l = added in_chain
    | Some Null => False
    | None => landed order = []
    end.
  Proof.
    unfold final. rewrite (state_at h order OB L order []) by now rewrite app_nil_r.
    assert (S : forall cs l, linked h l cs -> (forall c, In c cs -> tries h c) ->
      sum_of (end_of h l cs) = (sum_of l + added (flat_map (fun c => filter (counts h c) (requests h)) cs))%Z).
    { induction cs as [|c cs IH]; simpl; intros l K T; [lia|]. destruct K as [F K].
      change (end_of h l (c :: cs)) with (end_of h (Some (to c)) cs).
      rewrite (IH _ K) by auto. rewrite added_app, <- (adds_are_sums _ OB c) by auto.
      change (sum_of (Some (to c))) with (sum (to c)). rewrite (sum_step c l F). lia. }
    specialize (S _ None (chain_linked h order OB L) in_landed_tries). unfold in_chain.
    destruct (landed order) as [|c cs] eqn:LA; [reflexivity|].
    assert (NE : forall us l, end_of h (Some l) us <> None) by (induction us; simpl; [discriminate|auto]).
    specialize (NE cs (to c)). change (end_of h None (c :: cs)) with (end_of h (Some (to c)) cs) in *.
    destruct (end_of h (Some (to c)) cs); [exact S|congruence].
  Qed.

End Clients.

(** On every sequentially consistent store, whatever the network does, the counter that its clients see is
    linearizable. *)
Theorem clients_see_one_counter : forall h order,
  obeys h -> lawful stored_eq (run h) order -> exists sequence, linearizes (requests h) sequence.
Proof.
  intros h order OB L.
  set (gets := filter (fun o => negb (is_add o) &&
    match returned o with Some (_, Success _) => true | _ => false end) (requests h)).
  assert (G : forall o, In o gets <->
    In o (requests h) /\ what o = Get /\ exists t v, returned o = Some (t, Success v)).
  { intros o. unfold gets. rewrite filter_In, andb_true_iff. unfold is_add. split.
    - intros (I & B & R). destruct (what o); [discriminate|]. destruct (returned o) as [[t [v|]]|]; try discriminate.
      eauto.
    - intros (I & -> & t & v & ->). auto. }
  assert (X : exists points, map fst points = gets /\ forall o d, In (o, d) points ->
    In d (landed order) /\ has (Some (to h d)) o = true
    /\ exists t v, returned o = Some (t, Success v) /\ v = sum (to h d) /\ known h t (to h d)).
  { assert (G' : forall o, In o gets -> In o (requests h) /\ what o = Get /\ exists t v, returned o = Some (t, Success v))
      by (intros; now apply G).
    clear G. induction gets as [|o l IH]; [exists []; split; [reflexivity|intros ? ? []]|].
    destruct IH as (pts & E & PP); [intros; apply G'; now right|].
    destruct (G' o (or_introl eq_refl)) as (IO & GE & t & v & RT).
    destruct (answered_from h order OB L o t v IO RT) as (d & D & K & H & V).
    exists ((o, d) :: pts). simpl. rewrite E. split; [reflexivity|]. intros o1 d1 [Q|Q]; [|exact (PP o1 d1 Q)].
    injection Q as <- <-. eauto 10. }
  destruct X as (points & E & PP). exists (sequence h order points).
  apply (linearizes_points h order OB L points).
  - rewrite E. apply NoDup_filter, (distinct _ OB).
  - intros o d I. assert (I' : In o gets) by (rewrite <- E; apply (in_map fst _ _ I)).
    apply G in I'. destruct (PP o d I). tauto.
  - intros o t v IO W RT. assert (I : In o (map fst points)) by (rewrite E; apply G; eauto).
    apply in_map_iff in I as ([o' d] & <- & I). eauto.
Qed.
