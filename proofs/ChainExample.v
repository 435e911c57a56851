(** * Runs of the chain: one that obeys all rules, and two that break one

    The rules of [Chain.v] are not empty: [example_obeys] shows a run that obeys them, with a lawful order, and in
    it much goes wrong. Node 1 adds 5; the answer to its first attempt is lost, a look shows nothing yet, a second
    attempt is refused. Meanwhile node 2 wants to add 7, and has sent what it wants to node 1. Node 1 sees its 5
    done, puts the 7 into the chain for node 2, and so does node 2 itself: its swap is refused. Then it gives
    up an add of 9 that it has not sent. Node 1 starts again, and reads 12. In the end the network delivers the
    first attempt once more.

    Two rules cannot be left out. Each run here breaks one, and the counter is wrong although the store is as good
    as it can be: its order respects real time, and nothing comes twice.

    - [looking_is_needed]: a node that counts its add anew because the answer was lost adds twice
      ([adds_are_sums]: the request is in the link already).
    - [naming_is_needed]: where a tally may replace one of a later life ([grows]), a late copy of a former life's
      attempt adds twice.

    Rust: the remedies [Settling] and [Incarnation] in [crates/quipu-node/src/nodes/settings.rs], which can be
    switched off. *)

From Coq Require Import List String Arith ZArith Lia Bool.
From Quipu Require Import SeqStore Chain ChainOrder ChainClients.
Import ListNotations.

Definition link_1 := Link 5 [(1, (1, 1))].
Definition link_2 := Link 12 [(2, (1, 1)); (1, (1, 1))].
Definition link_3 := Link 12 [(1, (2, 1)); (2, (1, 1)); (1, (1, 1))].

(** The attempts, by the time of their sending. *)
Definition plan (t : time) : attempt :=
  match t with
  | 2 | 5 => Attempt None [(1, (1, 1))] 5
  | 11 | 12 => Attempt (Some link_1) [(2, (1, 1))] 7
  | _ => Attempt (Some link_2) [(1, (2, 1))] 0
  end.

Definition try (node t : nat) (a : option (time * answer stored)) : call stored :=
  Call node t (swap_of (plan t)) a.
Definition look (node t t' : nat) (a : answer stored) : call stored := Call node t (Read KEY) (Some (t', a)).

Definition c2 := try 1 2 None.
Definition c3 := look 1 3 4 NoKey.
Definition c5 := try 1 5 (Some (6, Refused)).
Definition c8 := look 1 8 9 (Held (Stored link_1)).
Definition c11 := try 1 11 (Some (13, Done)).
Definition c12 := try 2 12 (Some (14, Refused)).
Definition c15 := look 2 15 16 (Held (Stored link_2)).
Definition c20 := look 1 20 21 (Held (Stored link_2)).
Definition c22 := try 1 22 (Some (23, Done)).

Definition add_5 := Request 1 1 (Some (1, 1)) (Add 5) 1 (Some (10, Success 0)).
Definition add_7 := Request 2 2 (Some (1, 1)) (Add 7) 7 (Some (17, Success 0)).
Definition add_9 := Request 3 2 None (Add 9) 18 (Some (24, Never)).
Definition read := Request 4 1 (Some (2, 1)) Get 19 (Some (25, Success 12)).

Definition calls := [c2; c3; c5; c8; c11; c12; c15; c20; c22].

Definition example := History calls [add_5; add_7; add_9; read] (fun c => plan (sent c)).

Definition example_order :=
  [Heard c3; Unheard c2; Heard c5; Heard c8; Heard c11; Heard c12; Heard c15; Heard c20; Heard c22; Unheard c2].

Ltac each H := repeat match type of H with
  | _ = _ \/ _ => destruct H as [<-|H]
  | False => destruct H
  end.

(** An attempt is one of these. *)
Lemma tries_cases : forall c, tries example c -> In c [c2; c5; c11; c12; c22].
Proof.
  intros c [I A]. unfold example, calls in I. simpl in I. each I; simpl; auto 20; discriminate A.
Qed.

(** The rules can be obeyed: this run does, and there is a lawful order of it. *)
Theorem example_obeys : obeys example /\ lawful stored_eq (run example) example_order.
Proof.
  split; [|apply check_sound; vm_compute; reflexivity].
  split.
  - split.
    + intros c t a I E. simpl in I. each I; simpl in E; (discriminate || (injection E as <- <-; simpl; lia)).
    + intros c k t v I A E. simpl in I.
      each I; simpl in A; try discriminate A; injection A as <-; simpl in E; try discriminate E; injection E as <- <-.
      * exists c2. simpl. auto 20 with arith.
      * exists c11. simpl. intuition lia.
      * exists c11. simpl. intuition lia.
  - intros c I K. unfold tries. simpl in I. each I; auto; right; split; simpl; auto 20.
  - intros c C. apply tries_cases in C. simpl in C.
    each C; (split; [intros [|[|[|n]]]; reflexivity|]); (exists 1; reflexivity) || (exists 2; reflexivity).
  - intros c C. apply tries_cases in C. simpl in C. each C; reflexivity.
  - intros c o C I P. apply tries_cases in C. simpl in C, I.
    each C; each I; vm_compute in P; try discriminate P; simpl; lia.
  - intros o t v I E. simpl in I. each I; simpl in E; try discriminate E; injection E as <- <-.
    + exists link_1. split; [|split; [reflexivity|discriminate]].
      exists c8, 9. split; [lia|]. left. repeat split. simpl. auto 20.
    + exists link_2. split; [|split; [reflexivity|discriminate]].
      exists c15, 16. split; [lia|]. left. repeat split. simpl. auto 20.
    + exists link_3. split; [|split; reflexivity].
      exists c22, 23. split; [lia|]. right. repeat split. simpl. auto 20.
  - intros o t I E. simpl in I. each I; simpl in E; try discriminate E; reflexivity.
  - intros o I. simpl in I. each I; reflexivity.
  - repeat constructor; simpl; intuition discriminate.
Qed.

(** ** Counting anew without looking *)

Definition first := Call 1 2 (swap_of (Attempt None [(1, (1, 1))] 5)) None.
Definition seen := Call 1 3 (Read KEY) (Some (4, Held (Stored link_1))).
Definition anew := Attempt (Some link_1) [(1, (1, 2))] 5.
Definition again := Call 1 5 (swap_of anew) (Some (6, Done)).

(** The only request is to add 5. Its first attempt has landed, the answer was lost; counted anew as number 2, it is
    added once more, and the sum is 10. *)
Theorem looking_is_needed :
  lawful stored_eq [first; seen; again] [Unheard first; Heard seen; Heard again]
  /\ match final [Unheard first; Heard seen; Heard again] with Some (Stored l) => sum l = 10%Z | _ => False end.
Proof. split; [apply check_sound; vm_compute; reflexivity|vm_compute; reflexivity]. Qed.

(** ** Replacing a later life *)

Definition of_former := Call 1 2 (swap_of (Attempt None [(1, (1, 1))] 5)) None.
Definition link_of_next := Link 5 [(1, (2, 1)); (1, (1, 1))].
Definition of_next := Call 1 6 (swap_of (Attempt (Some link_1) [(1, (2, 1))] 0)) (Some (7, Done)).
Definition look_at_next := Call 2 8 (Read KEY) (Some (9, Held (Stored link_of_next))).
(** Node 2 still has the tally of node 1's former life, and puts it into the chain. *)
Definition late := Call 2 10 (swap_of (Attempt (Some link_of_next) [(1, (1, 1))] 5)) (Some (11, Done)).

(** Again 5 was added once, by a life that is over, and the sum is 10. *)
Theorem naming_is_needed :
  lawful stored_eq [of_former; seen; of_next; look_at_next; late]
    [Unheard of_former; Heard seen; Heard of_next; Heard look_at_next; Heard late]
  /\ match final [Unheard of_former; Heard seen; Heard of_next; Heard look_at_next; Heard late] with
     | Some (Stored l) => sum l = 10%Z
     | _ => False
     end.
Proof. split; [apply check_sound; vm_compute; reflexivity|vm_compute; reflexivity]. Qed.
