//! CTDB's LCP2 ("longest common prefix, squared"), which puts similar addresses on different nodes.
//!
//! - The *similarity* of two addresses is the square of the length of their common prefix. CTDB calls it their distance.
//! - The *cost* of an address on a node is the sum of its similarities to the other addresses that the node holds.
//! - The *imbalance* of a node is the sum of the similarities of all pairs of its addresses.
//!
//! The algorithm has two phases. [`run`] first assigns the addresses that have no holder, always making the cheapest assignment
//! next. It then moves addresses away from the nodes with the highest imbalance.
//!
//! CTDB computes all sums again for each choice. This file makes the same choices faster: it keeps the costs in a table, and each
//! phase remembers what it need not examine again. Like CTDB's, all sums are 32-bit numbers that wrap, so adding and subtracting
//! terms keeps them exact. Imbalances do wrap in practice. Costs wrap only beyond `UNWRAPPED_MAX` addresses; up to there the second
//! phase is certain to end, because each move lowers the sum of all costs.
//!
//! The `Board` is only a plan. It numbers the addresses by *index*, highest first. A node's *load* is how many it holds, and a
//! *taker* of an address is a node that may be given it.
//!
//! The callers are `placement.rs` and `ipalloc` in `core/ctdb`; only the latter has `forced` nodes.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::board::Board;

/// With up to this many addresses no cost can wrap, because two different addresses share at most 127 bits.
const UNWRAPPED_MAX: usize = (u32::MAX / (127 * 127)) as usize;

/// Assigns the addresses that have no suitable holder. Unless `no_failback` is set, it then moves addresses to the nodes that held
/// none, and to the `forced` ones.
pub fn run(board: &mut Board, forced: &[usize], no_failback: bool) {
    board.unassign_where_holder_does_not_offer();
    // The receivers are chosen before the first phase, which may give addresses to the nodes that have none.
    let receivers: Vec<usize> =
        (0..board.node_count()).filter(|node| board.load(*node) == 0 || forced.contains(node)).collect();

    let mut costs = Costs::new(board);
    let costs_may_wrap = board.address_count() > UNWRAPPED_MAX;
    assign_unassigned(board, &mut costs, costs_may_wrap);
    if !no_failback {
        rebalance(board, &mut costs, &receivers);
    }
}

/// An address that no node holds, and the node on which it costs least.
struct Unassigned {
    /// The address's index on the board.
    index: usize,
    node: usize,
    cost: u32,
    /// `node` has got another address since, so it may no longer be the cheapest. Costs only rise in the first phase, so `cost`
    /// is still a lower bound.
    is_stale: bool,
}

impl Unassigned {
    /// Finds the cheapest node for an address, or returns `None` if no node may take it.
    fn new(board: &Board, costs: &Costs, index: usize) -> Option<Self> {
        let (node, cost) =
            board.takers(index).map(|node| (node, costs.cost(index, node))).min_by_key(|&(_, cost)| cost)?;
        Some(Self { index, node, cost, is_stale: false })
    }
}

/// The first phase: assigns the addresses that no node holds, the cheapest first.
fn assign_unassigned(board: &mut Board, costs: &mut Costs, costs_may_wrap: bool) {
    // An address that no node may take is left out, because that cannot change.
    let mut waiting: Vec<Unassigned> = (0..board.address_count())
        .filter(|&index| board.holder(index).is_none())
        .filter_map(|index| Unassigned::new(board, costs, index))
        .collect();

    while !waiting.is_empty() {
        let position = find_cheapest(board, costs, &mut waiting);
        let Unassigned { index, node, .. } = waiting.remove(position);
        board.set_holder(index, Some(node));
        costs.assign(board.addresses_as_numbers(), index, node);

        for other in &mut waiting {
            if costs_may_wrap {
                // A cost that wraps becomes smaller, so only zero is a safe lower bound.
                other.cost = 0;
                other.is_stale = true;
            } else if other.node == node {
                other.is_stale = true;
            }
        }
    }
}

/// The position in `waiting` of the cheapest address. Of equals, the first is chosen.
fn find_cheapest(board: &Board, costs: &Costs, waiting: &mut [Unassigned]) -> usize {
    let mut cheapest = 0;
    let mut lowest_cost = None;
    for (position, address) in waiting.iter_mut().enumerate() {
        // A stale cost is a lower bound, so it needs to be computed again only if it could win.
        if lowest_cost.is_some_and(|lowest| address.cost >= lowest) {
            continue;
        }
        if address.is_stale {
            *address = Unassigned::new(board, costs, address.index).expect("its takers are still there");
        }

        if lowest_cost.is_none_or(|lowest| address.cost < lowest) {
            cheapest = position;
            lowest_cost = Some(address.cost);
        }
    }
    cheapest
}

/// A move that lowers the imbalance of a node.
struct Move {
    /// The address's index on the board.
    index: usize,
    from: usize,
    to: usize,
    /// The sum of the two nodes' imbalances after the move.
    imbalance_sum: u32,
}

/// The second phase: moves addresses to the `receivers`, for as long as that is an improvement.
fn rebalance(board: &mut Board, costs: &mut Costs, receivers: &[usize]) {
    if receivers.is_empty() {
        return;
    }

    let mut search = MoveSearch::new(board);
    while let Some(next) = search.next_move(board, costs, receivers) {
        board.set_holder(next.index, Some(next.to));
        costs.reassign(board.addresses_as_numbers(), next.index, next.from, next.to);
        search.record(&next);
    }
}

/// Finds the moves of the second phase. If one node had nothing to give to another, the search skips that pair until either changes.
struct MoveSearch {
    /// For each node, the indices of its addresses in ascending order.
    held: Vec<Vec<usize>>,
    /// The current round. It increases with each move.
    round: u64,
    /// For each node, the round that began with the last change of its addresses.
    changed_in: Vec<u64>,
    /// For each node, the round in which it was last searched for a move, if it has been.
    searched_in: Vec<Option<u64>>,
    /// All nodes, in the order of the last search.
    sources: Vec<usize>,
    /// A buffer for the receivers that are worth examining for one source.
    targets: Vec<usize>,
}

impl MoveSearch {
    fn new(board: &Board) -> Self {
        let nodes = board.node_count();
        let mut held = vec![Vec::new(); nodes];
        for index in 0..board.address_count() {
            if let Some(holder) = board.holder(index) {
                held[holder].push(index);
            }
        }

        Self {
            held,
            round: 0,
            changed_in: vec![0; nodes],
            searched_in: vec![None; nodes],
            sources: (0..nodes).collect(),
            targets: Vec::new(),
        }
    }

    /// The best move of the most imbalanced node that has any. It notes each node that it has searched, so the caller must
    /// make the returned move and `record` it.
    fn next_move(&mut self, board: &Board, costs: &Costs, receivers: &[usize]) -> Option<Move> {
        self.sources.sort_unstable_by_key(|&node| (Reverse(costs.imbalances[node]), node));
        for &from in &self.sources {
            // The nodes are sorted, so the remaining ones have nothing to gain either.
            if costs.imbalances[from] == 0 {
                break;
            }

            let last_search = self.searched_in[from];
            let source_has_changed = last_search.is_none_or(|round| self.changed_in[from] > round);
            self.targets.clear();
            for &to in receivers {
                let target_has_changed = last_search.is_none_or(|round| self.changed_in[to] > round);
                if source_has_changed || target_has_changed {
                    self.targets.push(to);
                }
            }
            self.searched_in[from] = Some(self.round);

            if let Some(best) = best_move(board, costs, from, &self.held[from], &self.targets) {
                return Some(best);
            }
        }
        None
    }

    /// Takes note of a move that has been made.
    fn record(&mut self, &Move { index, from, to, .. }: &Move) {
        self.held[from].retain(|&other| other != index);
        let position = self.held[to].partition_point(|&other| other < index);
        self.held[to].insert(position, index);

        self.round += 1;
        self.changed_in[from] = self.round;
        self.changed_in[to] = self.round;
    }
}

/// The best move of one of the addresses `held` by `from` to one of the `targets`, if any is an improvement. Of equals, the first
/// is chosen.
fn best_move(board: &Board, costs: &Costs, from: usize, held: &[usize], targets: &[usize]) -> Option<Move> {
    let source_before = costs.imbalances[from];
    let mut best: Option<Move> = None;
    for &index in held {
        let source_cost = costs.cost(index, from);
        let source_after = source_before.wrapping_sub(source_cost);

        for &to in targets {
            let target_cost = costs.cost(index, to);
            let target_after = costs.imbalances[to].wrapping_add(target_cost);
            let imbalance_sum = source_after.wrapping_add(target_after);

            // The address must become cheaper, and the target must not become as imbalanced as the source was.
            let is_improvement = target_after < source_before && target_cost < source_cost;
            if is_improvement
                && board.is_taker(to, index)
                && best.as_ref().is_none_or(|best| imbalance_sum < best.imbalance_sum)
            {
                best = Some(Move { index, from, to, imbalance_sum });
            }
        }
    }
    best
}

/// The current cost of each address on each node, and the imbalance of each node.
///
/// When an address joins or leaves a node, only that node's column changes, by the similarities of all addresses to that one.
struct Costs {
    node_count: usize,
    /// The costs, with a row for each address and a column for each node.
    table: Vec<u32>,
    /// The imbalance of each node.
    imbalances: Vec<u32>,
    /// A buffer for the similarity of each address to the one that is being moved.
    similarities: Vec<u32>,
}

impl Costs {
    fn new(board: &Board) -> Self {
        let address_count = board.address_count();
        let node_count = board.node_count();
        let mut costs = Self {
            node_count,
            table: vec![0; address_count * node_count],
            imbalances: vec![0; node_count],
            similarities: vec![0; address_count],
        };

        for index in 0..address_count {
            if let Some(holder) = board.holder(index) {
                costs.assign(board.addresses_as_numbers(), index, holder);
            }
        }
        costs
    }

    /// The cost of the address with this index on a node.
    fn cost(&self, index: usize, node: usize) -> u32 {
        self.table[index * self.node_count + node]
    }

    /// Accounts for a node getting an address that had no holder.
    fn assign(&mut self, addresses: &[u128], index: usize, node: usize) {
        self.compute_similarities(addresses, index);
        self.update_node(index, node, u32::wrapping_add);
    }

    /// Accounts for an address moving between two nodes.
    fn reassign(&mut self, addresses: &[u128], index: usize, from: usize, to: usize) {
        self.compute_similarities(addresses, index);
        self.update_node(index, from, u32::wrapping_sub);
        self.update_node(index, to, u32::wrapping_add);
    }

    fn compute_similarities(&mut self, addresses: &[u128], index: usize) {
        for (slot, &other) in self.similarities.iter_mut().zip(addresses) {
            *slot = similarity(addresses[index], other);
        }
        // An address adds nothing to its own cost.
        self.similarities[index] = 0;
    }

    /// Adds an address's terms to the sums of a node, or subtracts them. `similarities` must have been computed for that address.
    fn update_node(&mut self, index: usize, node: usize, add_or_subtract: impl Fn(u32, u32) -> u32) {
        self.imbalances[node] = add_or_subtract(self.imbalances[node], self.cost(index, node));

        let column = self.table[node..].iter_mut().step_by(self.node_count);
        for (cost, &similarity) in column.zip(&self.similarities) {
            *cost = add_or_subtract(*cost, similarity);
        }
    }
}

/// The square of the length of the common prefix, as CTDB computes it: it adds up the common prefixes of all four 32-bit words,
/// even of those after the first difference.
fn similarity(first: u128, second: u128) -> u32 {
    let difference = first ^ second;
    let mut common_bits = 0;
    // The upper three words of an IPv4 address are zero, so two such addresses always share at least 96 bits.
    for shift in [96, 64, 32, 0] {
        let word = (difference >> shift) as u32;
        common_bits += word.leading_zeros();
    }
    common_bits * common_bits
}

#[cfg(test)]
mod tests {
    use core::net::{IpAddr, Ipv4Addr};

    use super::*;

    /// Runs the first phase for 60 irregularly spaced addresses and five nodes. Each node has claimed five addresses, and
    /// offers four of every five.
    fn holders_after_first_phase(costs_may_wrap: bool) -> Vec<(IpAddr, Option<usize>)> {
        let addresses: Vec<IpAddr> =
            (0..60).map(|number| Ipv4Addr::from_bits(8 * number * number + number % 7).into()).collect();
        let takeover = true;
        let mut board = Board::new(5, addresses.iter().copied(), takeover);
        for node in 0..5 {
            for (number, &address) in addresses.iter().enumerate() {
                if number / 5 == node {
                    board.claim(node, address);
                }
                if !(number * 31 + node).is_multiple_of(5) {
                    board.offer(node, address);
                }
            }
        }

        board.unassign_where_holder_does_not_offer();
        let mut costs = Costs::new(&board);
        assign_unassigned(&mut board, &mut costs, costs_may_wrap);
        board.into_holders().collect()
    }

    #[test]
    fn what_is_remembered_changes_no_choice() {
        // If costs may wrap, the first phase remembers nothing and computes every choice again.
        let [remembered, recomputed] = [false, true].map(holders_after_first_phase);
        assert_eq!(remembered, recomputed);
        assert!(remembered.iter().all(|(_, holder)| holder.is_some()));
    }
}
