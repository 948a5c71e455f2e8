//go:build !purego

#include "go_asm.h"
#include "textflag.h"

#define sliceLength 8

// func matchAnchors(s *anchorScan, offsets []int32, literals *[]byte, q *sequences) (texts int)
//
// R8 points to the offsets of a text, DI behind the literals, and R10 behind the sequences. R11, R12 and R13 are s.done, s.before and
// q.distance. R14 is the length of the anchor. AX becomes its place, and DX how much of the text follows it.
TEXT ·matchAnchors(SB), NOSPLIT, $0-56
	MOVQ         s+0(FP), R15
	MOVQ         anchorScan_array(R15), SI
	MOVQ         anchorScan_done(R15), R11
	MOVQ         anchorScan_before(R15), R12
	MOVQ         anchorScan_length(R15), R14
	VMOVDQU      anchorScan_padded(R15), Y0
	VPBROADCASTB anchorScan_padded(R15), X1
	VPBROADCASTB (anchorScan_padded+2)(R15), X2
	MOVQ         offsets_base+8(FP), R8
	MOVQ         offsets_len+16(FP), AX
	LEAQ         -4(R8)(AX*4), R9
	MOVQ         literals+32(FP), AX
	MOVQ         (AX), DI
	ADDQ         sliceLength(AX), DI
	MOVQ         q+40(FP), AX
	MOVQ         sequences_distance(AX), R13
	IMUL3Q       $sequence__size, (sequences_list+sliceLength)(AX), R10
	ADDQ         sequences_list(AX), R10

text:
	MOVL       0(R8), AX
	MOVL       4(R8), DX
	CMPQ       AX, anchorScan_last(R15)
	JGT        done
	SUBQ       R14, DX
	CMPQ       DX, AX
	JLT        next
	PREFETCHT0 2048(SI)(AX*1)
	ADDQ       (anchorScan_anchor+anchor_offset)(R15), AX
	CMPB       (anchorScan_anchor+anchor_isFixed)(R15), $0
	JNE        compare
	VPCMPEQB   (SI)(AX*1), X1, X3
	VPCMPEQB   2(SI)(AX*1), X2, X4
	VPAND      X3, X4, X3
	VPMOVMSKB  X3, BX
	ORL        $(1<<(const_anchorPlaces-1)), BX
	TZCNTL     BX, BX
	ADDQ       BX, AX

compare:
	VPCMPEQB  (SI)(AX*1), Y0, Y3
	VPMOVMSKB Y3, BX
	NOTL      BX
	BZHIL     R14, BX, BX
	JNZ       done
	SUBQ      AX, DX
	JLT       done
	MOVQ      AX, CX
	SUBQ      R11, CX
	CMPQ      CX, $const_vectorBytes
	JA        done
	VMOVDQU   (SI)(R11*1), Y3
	VMOVDQU   Y3, (DI)
	ADDQ      CX, DI
	MOVL      CX, sequence_literals(R10)
	MOVQ      R14, BX
	CMPB      (anchorScan_anchor+anchor_extends)(R15), $0
	JEQ       match
	LEAQ      (SI)(R14*1), R11
	MOVQ      (R11)(AX*1), BX
	XORQ      (R11)(R12*1), BX
	TZCNTQ    BX, BX
	SHRL      $3, BX
	CMPQ      BX, DX
	CMOVQGT   DX, BX
	ADDQ      R14, BX

match:
	LEAQ    (AX)(BX*1), R11
	SUBL    $const_minMatch, BX
	MOVL    BX, sequence_match(R10)
	MOVQ    AX, DX
	SUBQ    R12, DX
	MOVQ    AX, R12
	LEAL    3(DX), BX
	MOVL    $const_repeatOffset, AX
	TESTQ   CX, CX
	CMOVLEQ BX, AX
	CMPQ    DX, R13
	CMOVLNE BX, AX
	MOVL    AX, sequence_offset(R10)
	MOVQ    DX, R13
	ADDQ    $sequence__size, R10

next:
	ADDQ $4, R8
	CMPQ R8, R9
	JB   text

done:
	MOVQ R11, anchorScan_done(R15)
	MOVQ R12, anchorScan_before(R15)
	MOVQ literals+32(FP), AX
	SUBQ (AX), DI
	MOVQ DI, sliceLength(AX)
	MOVQ q+40(FP), CX
	MOVQ R13, sequences_distance(CX)
	MOVQ R10, AX
	SUBQ sequences_list(CX), AX
	XORL DX, DX
	MOVL $sequence__size, BX
	DIVL BX
	MOVQ AX, (sequences_list+sliceLength)(CX)
	SUBQ offsets_base+8(FP), R8
	SHRQ $2, R8
	MOVQ R8, texts+48(FP)
	VZEROUPPER
	RET

// func copyGapsInVectors(literals, array []byte, at, last, width, gap int) (steps int)
//
// SI points to a step, and R9 to the last one. Y0 begins with the window that all must have, whose length is R10.
TEXT ·copyGapsInVectors(SB), NOSPLIT, $0-88
	MOVQ    literals_base+0(FP), DI
	MOVQ    array_base+24(FP), SI
	MOVQ    last+56(FP), R9
	ADDQ    SI, R9
	ADDQ    at+48(FP), SI
	MOVQ    width+64(FP), R8
	MOVQ    gap+72(FP), DX
	MOVQ    R8, R10
	SUBQ    DX, R10
	MOVQ    SI, AX
	SUBQ    R10, AX
	VMOVDQU (AX), Y0
	XORQ    CX, CX

step:
	VPCMPEQB   (SI)(DX*1), Y0, Y1
	VPMOVMSKB  Y1, AX
	NOTL       AX
	BZHIL      R10, AX, AX
	JNZ        done
	PREFETCHT0 2048(SI)
	VMOVDQU    (SI), X1
	VMOVDQU    X1, (DI)
	CMPQ       DX, $16
	JA         long

next:
	ADDQ DX, DI
	ADDQ R8, SI
	INCQ CX
	CMPQ SI, R9
	JBE  step

done:
	MOVQ CX, steps+80(FP)
	VZEROUPPER
	RET

long:
	VMOVDQU 16(SI), Y1
	VMOVDQU Y1, 16(DI)
	JMP     next
