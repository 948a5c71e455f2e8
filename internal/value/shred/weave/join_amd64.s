//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// func joinVectorized(dst []byte, ends []int, columns []Column)
TEXT ·joinVectorized(SB), NOSPLIT, $0-72
	MOVQ  dst_base+0(FP), DI        // the next byte to write
	MOVQ  ends_base+24(FP), R12
	MOVQ  columns_len+56(FP), R13
	IMULQ $Column__size, R13
	ADDQ  columns_base+48(FP), R13  // the end of the columns
	XORL  BX, BX                    // the row

row:
	MOVQ columns_base+48(FP), SI

column:
	MOVQ    Column_Prefix(SI), R8
	MOVQ    Column_Prefix+8(SI), R9
	VMOVDQU (R8), Y0
	VMOVDQU Y0, (DI)
	CMPQ    R9, $32
	JGT     longPrefix

afterPrefix:
	MOVBLZX Column_IsQuoted(SI), R11
	MOVB    $'"', (DI)(R9*1)
	ADDQ    R11, R9
	ADDQ    R9, DI
	MOVQ    Column_Offsets(SI), R10
	MOVL    (R10)(BX*4), R8
	MOVL    4(R10)(BX*4), R9
	SUBQ    R8, R9
	ADDQ    Column_Data(SI), R8
	PREFETCHT0 128(R8)              // the processor follows only a few streams by itself
	PREFETCHT0 128(R10)(BX*4)
	VMOVDQU (R8), Y0
	VMOVDQU Y0, (DI)
	CMPQ    R9, $32
	JGT     longText

afterText:
	MOVB $'"', (DI)(R9*1)
	ADDQ R11, R9
	ADDQ R9, DI
	ADDQ $Column__size, SI
	CMPQ SI, R13
	JNE  column

	MOVQ DI, AX
	SUBQ dst_base+0(FP), AX
	MOVQ AX, (R12)(BX*8)
	INCQ BX
	CMPQ BX, ends_len+32(FP)
	JLT  row
	VZEROUPPER
	RET

// These copy the rest of R9 bytes from R8.
longPrefix:
	MOVL $32, AX

morePrefix:
	VMOVDQU (R8)(AX*1), Y0
	VMOVDQU Y0, (DI)(AX*1)
	ADDQ    $32, AX
	CMPQ    AX, R9
	JLT     morePrefix
	JMP     afterPrefix

longText:
	MOVL $32, AX

moreText:
	VMOVDQU (R8)(AX*1), Y0
	VMOVDQU Y0, (DI)(AX*1)
	ADDQ    $32, AX
	CMPQ    AX, R9
	JLT     moreText
	JMP     afterText
